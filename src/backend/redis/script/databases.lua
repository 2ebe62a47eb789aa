-- On the first extend of a leadership, check if another database holds a lock of the same name. Channels span
-- databases, so the replicas of both get the message. This is only a warning, and must never raise an error.
-- Reads: OWNER, TOLD, lock, state, is_first. Sets nothing.
local may_call_info = #TOLD <= 1
local keyspace = is_first and may_call_info and redis.pcall('INFO', 'keyspace')
if type(keyspace) == 'string' and keyspace:find('\ndb%d+:.*\ndb%d+:') then
  -- At least two databases have keys.
  local own
  local other
  for database in keyspace:gmatch('\ndb(%d+):') do
    if redis.pcall('SELECT', database).err then break end
    local value = redis.pcall('GET', lock)
    if value == OWNER then
      own = database
    elseif value and value == redis.pcall('HMGET', state, 'owner')[1] then
      other = database
    end
  end

  if own then redis.pcall('SELECT', own) end
  if own and other then redis.pcall('PUBLISH', 'redleader:' .. lock, 'databases ' .. own .. ' ' .. other) end
end

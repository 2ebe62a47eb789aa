-- Reads and validates the lock and its state. KEYS: those two, in one hash slot. Rule numbers refer to the protocol.
-- Reads: WHAT, OWNER, and an extend's TTL in ARGV.
-- Sets: lock, state, writes, is_since_7, holder (the key's value, or false), and a local for each field of the state:
-- known_run, born, known_promotion, last_owner, grant, token, over, ttl, till, version.
local lock = KEYS[1]
local state = KEYS[2]
local writes = WHAT ~= 'observe'

-- With verbatim script replication (`lua-replicate-commands no`, up to 6.2), a script cannot write after reading the
-- clock, so switch to effects replication. Later servers always use it, and some managed services reject the call.
local is_since_7 = redis.REDIS_VERSION_NUM
if not is_since_7 and redis.replicate_commands then pcall(redis.replicate_commands) end

local holder = redis.pcall('GET', lock)

-- Renew the key first: the lock stays held even if the state is damaged, and a script that has already written may keep
-- writing when memory is full.
if WHAT == 'extend' and holder == OWNER then
  local asked_ttl = ARGV[2]
  redis.call('PEXPIRE', lock, asked_ttl)
end

local row = redis.pcall('HMGET', state,
  'run', 'born', 'promoted', 'owner', 'grant', 'token', 'over', 'ttl', 'until', 'v')

-- A key of another type is another program's data, so report its type. Before 7.0, other errors start with the script
-- position instead of an error code.
if row.err or type(holder) == 'table' then
  local fault = row.err
  local command = 'HMGET'
  local key = state
  if type(holder) == 'table' then
    fault = holder.err
    command = 'GET'
    key = lock
  end

  if not fault:find('WRONGTYPE', 1, true) then
    return redis.error_reply(fault:gsub('^@user_script: %d+: ', 'ERR ') .. ' (' .. command .. ')')
  end
  local kind = redis.pcall('TYPE', key)
  return redis.error_reply('WRONGTYPE the key ' .. key .. ' holds a ' .. (kind.ok or 'value of another type'))
end

local known_run = row[1]
local born = row[2] or ''
local known_promotion = row[3]
local last_owner = row[4]
local grant = row[5] or ''
local token = row[6] or '0'
local over = row[7] or '0'
local ttl = row[8] or '0'
local till = row[9] or '0'
local version = row[10] or '0'

-- Lua numbers are exact below 2^53. Usually all fields are present and even their sum is smaller, so one test suffices.
local numbers = born .. ' ' .. grant .. ' ' .. token .. ' ' .. over .. ' ' .. ttl .. ' ' .. till
if not numbers:find('^%d+ %d+ %d+ %d+ %d+ %d+$') or version ~= '1'
  or born + grant + token + over + ttl + till >= 9007199254740992 then
  local function is_whole(digits) return digits:find('^%d+$') and tonumber(digits) < 9007199254740992 end

  -- State that was stored on Redis 7.2.0 to 7.2.4 may have times with an exponent. Those values are exact.
  local function healed(field, stored)
    local time = stored:find('^[%d.]+e%+%d+$') and tonumber(stored)
    local digits = time and ('%.0f'):format(time)
    if not digits or not is_whole(digits) or version ~= '1' then return stored end
    if writes then redis.pcall('HSET', state, field, digits) end
    return digits
  end
  born = healed('born', born)
  till = healed('until', till)

  for i, digits in ipairs({ token, over, ttl, till, version }) do
    -- Treating the field as 0 would let tokens decrease, so an operator has to repair it.
    if not is_whole(digits) then
      local field = ({ 'token', 'over', 'ttl', 'until', 'v' })[i]
      return redis.error_reply('REDLEADER BADSTATE field ' .. field .. ' of ' .. state .. ' is no number below 2^53')
    end
  end

  if not is_whole(born) then born = nil end
  if not is_whole(grant) then grant = '' end
end

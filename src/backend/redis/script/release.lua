-- release (rule 6). KEYS: the lock and its state. ARGV: owner, token, `released` or `aborted`; for a handover also the
-- prefix of the successor's owner values, and the duration of the reservation in milliseconds.
local lock = KEYS[1]
local state = KEYS[2]
local owner = ARGV[1]
local token = ARGV[2]
local is_released = ARGV[3] == 'released'
local successor = ARGV[4]
local reserved_for = ARGV[5]

-- Switch to effects replication; see `state.lua`.
if not redis.REDIS_VERSION_NUM and redis.replicate_commands then pcall(redis.replicate_commands) end

-- Delete the key first, so that an unreadable state cannot prevent the release.
local is_mine = redis.call('GET', lock) == owner
if is_mine then redis.call('DEL', lock) end

-- Nothing below may raise an error, because the reply must report that the key was deleted.
local clock = redis.pcall('TIME')
local row = redis.pcall('HMGET', state, 'token', 'over', 'until', 'owner')
if not row.err then
  local known = row[1] or '0'
  local over = row[2] or '0'
  local till = row[3] or '0'
  local last_owner = row[4]

  -- A non-numeric field is left for an operator to repair.
  local function is_smaller(stored) return stored ~= token and stored:find('^%d+$') and token - stored > 0 end

  -- Burn the token even if the key was not held here, so that a late acquire of this attempt is rejected.
  if is_smaller(known) then known = token end
  if is_released and is_smaller(over) then over = token end

  if last_owner == owner and successor then
    -- Reserve the lock for the successor, whose owner values start with this prefix. Without TIME, the reservation ends
    -- with the old grant. The lock must not become free, because a dead sidecar's app may still be working (rule 25).
    redis.pcall('HSET', state, 'owner', successor, 'grant', '')
    if not clock.err then
      local now = clock[1] * 1000 + math.floor(clock[2] / 1000)
      till = ('%.0f'):format(now + reserved_for)
    end
  elseif last_owner == owner then
    till = '0'
  end

  redis.pcall('HSET', state, 'token', known, 'over', over, 'until', till)
end

if is_mine and is_released then redis.pcall('PUBLISH', 'redleader:' .. lock, token) end

local time_us = clock.err and '0' or clock[1] .. ('00000' .. clock[2]):sub(-6)
return (is_mine and 'deleted ' or 'absent ') .. time_us

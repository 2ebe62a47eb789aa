-- Decides whether a quarantine or another owner stops the operation (rules 3 to 5).
-- Reads: WHAT, HELD, OWNER, an extend's token in ARGV, lock, state, writes, holder, last_owner, over, ttl, till, now,
-- quarantine.
-- Sets: verdict (nil if the operation may proceed), owner, left (the minimum time left).
local verdict = nil
local owner = ''
local left = '0'

local extended_token = WHAT == 'extend' and ARGV[3]
if WHAT == 'acquire' and quarantine > 0 then
  verdict = 'quarantined'
  owner = holder or ''
  left = ('%.0f'):format(quarantine)
elseif holder then
  -- PTTL returns -1 for a key without an expiry.
  if holder ~= OWNER then
    verdict = HELD
    owner = holder
    left = redis.call('PTTL', lock)
  end
elseif extended_token and extended_token - over <= 0 then
  -- Rule 5: the leadership was released or superseded. A late extend must not recreate the key.
  verdict = 'lost-over'
  owner = last_owner or ''
elseif last_owner and last_owner ~= OWNER and till - now >= 0 then
  -- Rule 4: a deleted or evicted key is still reserved for its owner, or for the target of a handover. Like a key, the
  -- reservation includes its last millisecond.
  local is_handover_target = OWNER and last_owner:sub(-1) == ':' and OWNER:sub(1, #last_owner) == last_owner
  if not is_handover_target then
    verdict = HELD
    owner = last_owner
    left = till - now
  end
end

if verdict == HELD then
  -- Rule 3: after a backward clock step, limit the time left to the owner's TTL. It cannot be less, because the elapsed
  -- time is unknown. Keys of an owner that the state does not name are never changed.
  if owner == last_owner and left - ttl > 0 and (ttl ~= '0' or not holder) then
    left = tonumber(ttl)
    if writes then
      if holder then redis.call('PEXPIRE', lock, ttl) end
      redis.call('HSET', state, 'until', ('%.0f'):format(now + ttl))
    end
  end

  -- The node cannot vote until both the key and the quarantine have expired.
  if not OWNER and left >= 0 and quarantine > left then left = quarantine end
  left = ('%.0f'):format(left)
end

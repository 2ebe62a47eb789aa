-- Checks the marker, and starts a quarantine if the node is new to the lock (rule 2).
-- Reads: QUARANTINE, state, writes, holder, known_run, known_promotion, last_owner, grant, token, over, ttl, till,
-- version, run, short_run, promoted, may_mark, time_us, now.
-- Reads and sets: born. Sets: quarantine (the milliseconds left), quarantined.

-- The state of a later version must not be changed, so answer here, in the format of `answer.lua`.
if version ~= '1' and tonumber(version) > 1 then
  local owner_token = last_owner and grant or ''
  return 'newer 0 ' .. owner_token .. ' 0 ' .. token .. ' ' .. over .. ' ' .. ttl
    .. ' ' .. time_us .. ' ' .. short_run .. ' ' .. (last_owner or ''):sub(1, 512)
end

-- Stored state may lack `promoted`, and a quarantine for an old promotion would then depose its leader.
local is_held_without_promotion = not known_promotion and holder and holder == last_owner
local is_promotion_known = promoted == (known_promotion or '-') or is_held_without_promotion

-- The first script after a start or promotion writes the marker, and the node cannot vote until any grant that it may
-- have forgotten has expired. A marker in the future means that the clock was stepped back.
local is_marked = known_run == run and is_promotion_known and born and born - now <= 0
if not is_marked then
  born = now
  if writes and may_mark then
    redis.call('HSET', state, 'run', run, 'promoted', promoted, 'born', ('%.0f'):format(now), 'v', '1')
  end
elseif not known_promotion and writes then
  -- The promotion may be recent, so reserve the lock for its holder for a full TTL, which outlasts any forgotten grant.
  local reserved_until = promoted == '-' and till or ('%.0f'):format(now + ttl)
  redis.pcall('HSET', state, 'promoted', promoted, 'until', reserved_until)
end

-- The remaining quarantine. The reply has 1 while it lasts, or 2 if the marker of another run could not be replaced.
local quarantine = born + QUARANTINE - now
local quarantined = '0'
if quarantine > 0 then quarantined = (is_marked or may_mark) and '1' or '2' end

-- Rule 1: the reply of every script except release. One string is faster to send and parse than ten values. The owner
-- comes last and is truncated, because another program's value can have any content and size.
-- Reads: verdict, quarantined, owner, last_owner, grant, left, token, over, ttl, time_us, short_run. Sets nothing.
local owner_token = owner == last_owner and grant or ''

return verdict .. ' ' .. quarantined .. ' ' .. owner_token .. ' ' .. left
  .. ' ' .. token .. ' ' .. over .. ' ' .. ttl
  .. ' ' .. time_us .. ' ' .. short_run .. ' ' .. owner:sub(1, 512)

-- extend (rule 5). ARGV: owner, ttl, token, quarantine, run_id, n, list.
-- Reads: OWNER, lock, state, holder, now.
-- Reads and sets: verdict, owner, left, last_owner, grant, token, over, ttl.
-- Sets: is_first (true for the first extend of a leadership on this node).
local asked_ttl = ARGV[2]
local asked_token = ARGV[3]
local asked_until = ('%.0f'):format(now + asked_ttl)
local is_first = false

if not verdict then
  verdict = 'extended'
  owner = OWNER
  left = asked_ttl

  -- `state.lua` has renewed the key's expiry if the key is there.
  if not holder then
    if not redis.call('SET', lock, OWNER, 'NX', 'PX', asked_ttl) then
      return redis.error_reply('REDLEADER NOTATOMIC the key was set while the script ran')
    end
    verdict = 'refilled'
  end

  local is_granted = last_owner == OWNER and grant == asked_token and token == asked_token and ttl == asked_ttl
  if is_granted and asked_token - over == 1 then
    -- Fast path: the state is unchanged since the last extend.
    redis.call('HSET', state, 'until', asked_until)
  else
    -- An extend proves that every earlier leadership is over.
    is_first = asked_token - over > 1
    if is_first then over = ('%.0f'):format(asked_token - 1) end
    if asked_token - token > 0 then token = asked_token end
    last_owner = OWNER
    grant = asked_token
    ttl = asked_ttl

    local node_count = ARGV[6]
    local node_list = ARGV[7]
    redis.call('HSET', state, 'token', token, 'grant', asked_token, 'owner', OWNER, 'over', over,
      'until', asked_until, 'ttl', asked_ttl, 'n', node_count, 'list', node_list, 'v', '1')
  end
end

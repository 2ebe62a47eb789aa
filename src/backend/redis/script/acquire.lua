-- acquire (rule 4). ARGV: owner, ttl, token, quarantine, run_id, n, list.
-- Reads: OWNER, lock, state, holder, version, now.
-- Reads and sets: verdict, owner, left, last_owner, grant, token, ttl.
local asked_ttl = ARGV[2]
local asked_token = ARGV[3]
local asked_until = ('%.0f'):format(now + asked_ttl)

if verdict then
  -- Another owner holds the lock, or the node is in quarantine.
elseif holder then
  -- A repeated acquire. Renew the expiry, because the vote counts from this request. The token may only grow.
  redis.call('PEXPIRE', lock, asked_ttl)
  redis.call('HSET', state, 'until', asked_until, 'ttl', asked_ttl)
  if asked_token - token > 0 then
    redis.call('HSET', state, 'token', asked_token)
    token = asked_token
    if last_owner == OWNER then
      redis.call('HSET', state, 'grant', asked_token)
      grant = asked_token
    end
  end

  verdict = 'granted'
  owner = OWNER
  left = asked_ttl
  ttl = asked_ttl
elseif asked_token - token <= 0 then
  -- An equal token is rejected too: the attempt was already released here, and this request is late (rule 6).
  verdict = 'outdated'
else
  local node_count = ARGV[6]
  local node_list = ARGV[7]

  -- Write the state first: if memory is full, this fails before anything has changed.
  redis.call('HSET', state, 'token', asked_token, 'grant', asked_token, 'owner', OWNER,
    'until', asked_until, 'n', node_count, 'list', node_list)
  if ttl ~= asked_ttl or version ~= '1' then redis.call('HSET', state, 'ttl', asked_ttl, 'v', '1') end

  if not redis.call('SET', lock, OWNER, 'NX', 'PX', asked_ttl) then
    return redis.error_reply('REDLEADER NOTATOMIC the key was set while the script ran')
  end

  last_owner = OWNER
  token = asked_token
  grant = asked_token
  verdict = 'granted'
  owner = OWNER
  left = asked_ttl
  ttl = asked_ttl
end

-- Identifies the server run (rule 2), and reads its clock.
-- Reads: TOLD, is_since_7, known_promotion.
-- Sets: run, short_run, promoted, may_mark, time_us, now (in milliseconds).
--
-- TOLD is empty if the script may call INFO, or `?` if INFO need not show promotions. Otherwise it is the identity that
-- the client read on this connection: `[!]RUN_ID [PROMOTION]`, with `!` once the client has confirmed it.
local run
local time_us

-- The replication id from the server's last promotion, or '-' for none. A server stops showing it long after its last
-- replica has disconnected; the recorded value is then kept.
local promoted = known_promotion or '-'

-- If the script may not call INFO, the client calls it before and after. The marker is read-only until both replies
-- have matched.
local may_mark = true

if TOLD == '' or TOLD == '?' then
  -- INFO is the most expensive call. Since 7.0, one call can return both sections.
  local text = is_since_7 and redis.pcall('INFO', 'server', 'replication')
  -- Use plain searches, because a pattern is ten times slower.
  local replication = type(text) == 'string' and text:find('# Replication\r', 1, true)
  if not replication then text = redis.pcall('INFO', 'server') end

  local at = type(text) == 'string' and text:find('run_id:', 1, true)
  if not at then return redis.error_reply('REDLEADER NORUN the server reports no run_id') end
  run = text:sub(at + #'run_id:', text:find('\r', at, true) - 1)

  -- The start time of this script. Servers before 6.2 do not report it here.
  at = text:find('server_time_usec:', at, true)
  time_us = at and text:sub(at + #'server_time_usec:', text:find('\r', at, true) - 1)

  if not replication then
    text = redis.pcall('INFO', 'replication')
    replication = 1
  end
  if type(text) ~= 'string' then text = '' end

  -- A replica may accept writes, and loses them with each full sync.
  if not text:find('role:master', replication, true) and text:find('role:', replication, true) then
    return redis.error_reply('READONLY its role is ' .. text:match('role:(%S*)', replication))
  end

  -- The second replication id is all zeros unless the server was promoted.
  if not text:find('master_replid2:0000000000000000000000000000000000000000', replication, true) then
    at = text:find('master_replid:', replication, true)
    if not at and TOLD == '' then return redis.error_reply('REDLEADER NOREPLID INFO shows no master_replid') end
    if at and text:find('master_replid2:0*[1-9a-f]', at) then promoted = text:match('^master_replid:(%x*)', at) end
  end
else
  local mark, told_run, told_promotion = TOLD:match('^(!?)(%x+) ?(%x*)$')
  run = told_run
  may_mark = mark == '!'
  if told_promotion ~= '' then promoted = told_promotion end
end

if not time_us then
  local clock = redis.call('TIME')
  time_us = clock[1] .. ('00000' .. clock[2]):sub(-6)
end
local now = math.floor(time_us / 1000)

-- Twelve hex digits are enough to identify the run.
local short_run = run:sub(1, 12)

-- All records are in one hash: KEY has "REVISION VALUE". Its field .n is the number of
-- the last message that was published, .size the number of fields, and .secret signs the messages.
--
-- ARGV is the channel; the run id that Watch has seen, or ""; "1" if INFO may be called; how many
-- replicas to look for; the client's time in microseconds; a secret, in case the hash has none; then
-- the key, the revision and the value of each record.
--
-- It returns the lag in seconds within which that many replicas have reported, -1 if there are fewer replicas,
-- or -2 if INFO is not allowed.
local hash, news = KEYS[1], {}
local channel, run, mayCallInfo, replicas, microseconds = ARGV[1], ARGV[2], ARGV[3] == '1', tonumber(ARGV[4]), ARGV[5]
if mayCallInfo then
	local info = redis.pcall('info', 'server')
	local actual = type(info) == 'string' and string.match(info, 'run_id:(%w+)') or ''
	if run ~= '' and run ~= actual then
		return redis.error_reply('NEWRUN the run id has changed')
	end
	run = actual
end

-- A script that fails keeps its writes. So without the right to publish them, fail before the first one.
-- Redis can tell since version 7.
if redis.acl_check_cmd and not redis.acl_check_cmd('publish', channel, '') then
	return redis.call('publish', channel, '')
end

-- At maxmemory, Redis lets a script finish once it has called a write command that needs no
-- memory. Unlike the flag allow-oom, this also works before Redis 7. The field never exists.
redis.call('hdel', hash, '.none')

-- The first number is the time in milliseconds, so that numbers still grow after FLUSHALL.
local n = tonumber(redis.call('hget', hash, '.n') or '')
if not n then
	local time = redis.pcall('time')
	n = math.floor((time[1] and time[1] * 1e6 + time[2] or microseconds) / 1000)
end
n = n + 1

-- Manual deletions are not published. Skipping a number makes all nodes read the hash again.
local edited = redis.call('hlen', hash) ~= tonumber(redis.call('hget', hash, '.size') or -1)
if edited then
	n = n + 1
end

-- The time keeps revisions unique when the server forgets writes and reuses their numbers.
local revision = microseconds .. '.' .. n
for i = 7, #ARGV, 3 do
	local key, old, value = ARGV[i], ARGV[i + 1], ARGV[i + 2]
	local stored = redis.call('hget', hash, key) or ''
	local current = string.match(stored, '^([%d.]+) ') or ''
	if old ~= current and current == '' and stored ~= '' then
		-- It was overwritten by hand, and counts as deleted. Unless that is published, its writer retries for ever.
		news[#news + 1] = key
		news[#news + 1] = ''
	elseif old == current and old .. value ~= '' then
		local new = ''
		if value == '' then
			redis.call('hdel', hash, key)
		else
			new = revision .. ' ' .. value
			redis.call('hset', hash, key, new)
		end
		news[#news + 1] = key
		news[#news + 1] = new
	end
end
if edited or #news > 0 then
	local secret = redis.call('hget', hash, '.secret') or ARGV[6]
	redis.call('hset', hash, '.n', n, '.size', 0, '.secret', secret)
	redis.call('hset', hash, '.size', redis.call('hlen', hash))

	-- The second hash keeps a listener from extending a signed message.
	local message = run .. '\n' .. n .. '\n' .. table.concat(news, '\n')
	local signature = redis.sha1hex(secret .. redis.sha1hex(secret .. channel .. '\n' .. message))
	redis.call('publish', channel, message .. '\n.signature\n' .. signature)
end

if replicas == 0 then
	return 0
end
local replication = mayCallInfo and redis.pcall('info', 'replication')
if type(replication) ~= 'string' then
	-- The caller goes on with WAIT, which proves nothing unless there is a new write to acknowledge.
	redis.call('hset', hash, '.size', redis.call('hlen', hash))
	return -2
end
local lags = {}
for lag in string.gmatch(replication, 'state=online,offset=%d+,lag=(%d+)') do
	lags[#lags + 1] = tonumber(lag)
end
table.sort(lags)
return lags[replicas] or -1

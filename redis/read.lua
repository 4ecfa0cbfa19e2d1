-- Returns the run id of the server, or "" if INFO is not allowed, and all fields of the hash.
local info = redis.pcall('info', 'server')
return {
	type(info) == 'string' and string.match(info, 'run_id:(%w+)') or '',
	redis.call('hgetall', KEYS[1]),
}

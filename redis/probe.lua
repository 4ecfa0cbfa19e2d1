-- Returns the run id of the server, and then the key and the value of each session.
--
-- ARGV is the run id that Watch has seen, or "" if INFO must not be called; and the prefix of the sessions' keys.
-- If the run id is still the same, the hash is not read, because it may be large.
local known, prefix = ARGV[1], ARGV[2]

-- This fails on a server that refuses writes. The field never exists.
redis.call('hdel', KEYS[1], '.none')

local info = known ~= '' and redis.pcall('info', 'server')
local reply = {type(info) == 'string' and string.match(info, 'run_id:(%w+)') or ''}
local fields = (known == '' or known ~= reply[1]) and redis.call('hgetall', KEYS[1]) or {}
for i = 1, #fields, 2 do
	if string.sub(fields[i], 1, #prefix) == prefix then
		reply[#reply + 1] = fields[i]
		reply[#reply + 1] = fields[i + 1]
	end
end
return reply

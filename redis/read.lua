-- Returns the run id of the server, or "" if INFO is not allowed, and all fields of the hash.
-- If ARGV names fields, it returns only those, and does not call INFO.
local server = #ARGV == 0 and redis.pcall('info', 'server')
local run = type(server) == 'string' and string.match(server, 'run_id:(%w+)') or ''

local fields = #ARGV == 0 and redis.call('hgetall', KEYS[1]) or {}
for i, field in ipairs(ARGV) do
	fields[2 * i - 1], fields[2 * i] = field, redis.call('hget', KEYS[1], field) or ''
end

-- Sending a huge value could take longer than the client waits, and then no record could be read.
-- The part that is sent is still so long that nodes report the record as damaged.
local maxLen = 128 * 1024
for i = 2, #fields, 2 do
	if #fields[i] > maxLen then
		fields[i] = string.sub(fields[i], 1, maxLen)
	end
end
return {run, fields}

-- Returns the run id of the server, all fields of the hash, and 1 if the server accepts writes
-- without a replica. If INFO is not allowed, the first is "" and the last is 0.
-- If ARGV names fields, it returns only those, and does not call INFO.
local run, writesAlone = '', false
local server = #ARGV == 0 and redis.pcall('info', 'server')
if type(server) == 'string' then
	run = string.match(server, 'run_id:(%w+)') or ''

	-- INFO counts the good replicas only if both min-replicas-to-write and min-replicas-max-lag are
	-- set. CONFIG GET would need a right that also reveals passwords.
	-- Before version 7, which also added acl_check_cmd, Redis does not apply these settings to scripts.
	local replication = redis.pcall('info', 'replication')
	writesAlone = type(replication) == 'string' and not (redis.acl_check_cmd and string.find(replication, 'min_slaves_good_slaves:'))
end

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
return {run, fields, writesAlone and 1 or 0}

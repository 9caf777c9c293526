#!lua flags=no-writes,allow-stale
-- For the option -script of Redis's Prometheus exporter, which ignores the INFO fields that Redis
-- lacks. Each pair in the reply becomes redis_script_values{key="FIELD"}. Add any numeric field to
-- the list; one that the node does not show is left out. Like any script it waits while a shard with
-- sync-replication has stopped, so the alert rules do not use it.
local FIELDS = {
	"busy_cycles", "idle_cycles", "turns_interrupted", "stalls",
	"mem_capacity", "mem_overdraft_used",
	"tx_packets", "retransmits", "arp_conflicts",
	"no_mbuf", "drop_ring_full", "drop_port_full", "drop_tx_full",
	"control_stalls", "cluster_pfail", "cluster_saves_failed", "keepers_missing",
	"replica_cut_backlog", "replica_cut_output_limit", "sync_set_size",
}

local info = redis.call("INFO", "default", "tls")
local reply = {}

local function field(name)
	local _, colon = string.find(info, "\n" .. name .. ":", 1, true)
	return colon and string.match(info, "^[^\r]*", colon + 1)
end

local function add(name, value)
	if value then
		table.insert(reply, name)
		table.insert(reply, value)
	end
end

for _, name in ipairs(FIELDS) do
	add(name, field(name))
end
-- 1 while a shard with sync-replication refuses writes.
local waits_for = field("sync_waits_for")
add("sync_stopped", waits_for and (waits_for == "none" and "0" or "1"))
-- The field is 0 both for an expired certificate and without one.
if field("tls_server_cert_serial") ~= "none" then
	add("tls_server_cert_expires_in_seconds", field("tls_server_cert_expires_in_seconds"))
end
return reply

"""What monitoring tools read of INFO: the names are facts of their public sources, at the commits named here.

Fields that redis-server 7.0 does not have itself are left out: of newer versions, modules, other servers, and those that only an
append-only file brings.
"""
# oliver006/redis_exporter 0086b295, exporter/exporter.go: metricMapGauges, metricMapCounters
REDIS_EXPORTER = """
uptime_in_seconds process_id io_threads_active connected_clients blocked_clients maxclients tracking_clients clients_in_timeout_table
client_recent_max_output_buffer client_recent_max_input_buffer allocator_active allocator_allocated allocator_resident allocator_frag_ratio
allocator_frag_bytes allocator_rss_ratio allocator_rss_bytes used_memory used_memory_rss used_memory_peak used_memory_lua used_memory_vm_eval
used_memory_scripts_eval used_memory_overhead used_memory_startup used_memory_dataset number_of_cached_scripts number_of_functions
number_of_libraries used_memory_vm_functions used_memory_scripts used_memory_functions used_memory_vm_total maxmemory mem_fragmentation_ratio
mem_fragmentation_bytes mem_clients_slaves mem_clients_normal mem_cluster_links mem_aof_buffer mem_replication_backlog expired_stale_perc
mem_not_counted_for_evict mem_total_replication_buffers lazyfree_pending_objects lazyfreed_objects active_defrag_running
migrate_cached_sockets active_defrag_hits active_defrag_misses active_defrag_key_hits active_defrag_key_misses loading async_loading
rdb_changes_since_last_save rdb_bgsave_in_progress rdb_last_save_time rdb_last_bgsave_status rdb_last_bgsave_time_sec
rdb_current_bgsave_time_sec rdb_saves rdb_last_cow_size rdb_last_load_keys_expired rdb_last_load_keys_loaded aof_enabled
aof_rewrite_in_progress aof_rewrite_scheduled aof_last_rewrite_time_sec aof_current_rewrite_time_sec aof_last_cow_size
aof_last_bgrewrite_status aof_last_write_status module_fork_in_progress module_fork_last_cow_size current_eviction_exceeded_time
pubsub_channels pubsub_patterns pubsubshard_channels latest_fork_usec tracking_total_keys tracking_total_items tracking_total_prefixes
connected_slaves repl_backlog_size repl_backlog_active repl_backlog_first_byte_offset repl_backlog_histlen master_repl_offset
second_repl_offset slave_expires_tracked_keys sync_full sync_partial_ok sync_partial_err total_system_memory total_connections_received
total_commands_processed rejected_connections total_net_input_bytes total_net_output_bytes total_net_repl_input_bytes
total_net_repl_output_bytes expired_keys expired_time_cap_reached_count expire_cycle_cpu_milliseconds evicted_keys evicted_clients
total_eviction_exceeded_time keyspace_hits keyspace_misses used_cpu_sys used_cpu_user used_cpu_sys_children used_cpu_user_children
used_cpu_sys_main_thread used_cpu_user_main_thread unexpected_error_replies total_error_replies dump_payload_sanitizations
total_reads_processed total_writes_processed io_threaded_reads_processed io_threaded_writes_processed reply_buffer_shrinks
reply_buffer_expands redis_version redis_build_id redis_mode os maxmemory_policy tcp_port run_id master_replid role
"""
# zabbix/zabbix 001c85d3, templates/db/redis/README.md: items of "Redis by Zabbix agent 2"
ZABBIX = """
used_cpu_sys used_cpu_sys_children used_cpu_user used_cpu_user_children blocked_clients client_recent_max_input_buffer
client_recent_max_output_buffer connected_clients cluster_enabled used_memory used_memory_lua used_memory_peak used_memory_rss
mem_fragmentation_ratio aof_current_rewrite_time_sec aof_enabled aof_last_bgrewrite_status aof_last_rewrite_time_sec aof_last_write_status
aof_rewrite_in_progress aof_rewrite_scheduled loading rdb_bgsave_in_progress rdb_changes_since_last_save rdb_current_bgsave_time_sec
rdb_last_bgsave_status rdb_last_bgsave_time_sec rdb_last_save_time connected_slaves repl_backlog_active repl_backlog_first_byte_offset
repl_backlog_histlen repl_backlog_size role master_repl_offset process_id redis_mode redis_version tcp_port uptime_in_seconds evicted_keys
expired_keys instantaneous_input_kbps instantaneous_ops_per_sec instantaneous_output_kbps keyspace_hits keyspace_misses latest_fork_usec
migrate_cached_sockets pubsub_channels pubsub_patterns rejected_connections sync_full sync_partial_err sync_partial_ok
total_commands_processed total_connections_received total_net_input_bytes total_net_output_bytes executable used_memory_peak_perc
used_memory_overhead used_memory_startup used_memory_dataset used_memory_dataset_perc total_system_memory maxmemory maxmemory_policy
"""
# DataDog/integrations-core 00d1283e, redisdb/datadog_checks/redisdb/redisdb.py: GAUGE_KEYS, RATE_KEYS, and what _check_db() reads
DATADOG = """
active_defrag_running active_defrag_hits active_defrag_misses active_defrag_key_hits active_defrag_key_misses aof_last_rewrite_time_sec
aof_rewrite_in_progress connected_clients connected_slaves rejected_connections blocked_clients evicted_keys expired_keys latest_fork_usec
pubsub_channels pubsub_patterns rdb_bgsave_in_progress rdb_changes_since_last_save rdb_last_bgsave_time_sec mem_fragmentation_ratio
used_memory used_memory_lua used_memory_peak used_memory_rss used_memory_startup used_memory_overhead maxmemory repl_backlog_histlen
master_repl_offset used_cpu_sys used_cpu_sys_children used_cpu_user used_cpu_user_children keyspace_hits keyspace_misses role
redis_version total_commands_processed instantaneous_ops_per_sec
"""
# netdata/go.d.plugin 08a9cd52, modules/redis/charts.go
NETDATA = """
total_connections_received rejected_connections connected_clients blocked_clients tracking_clients clients_in_timeout_table maxmemory
used_memory used_memory_rss used_memory_peak used_memory_dataset used_memory_lua used_memory_scripts mem_fragmentation_ratio
total_net_input_bytes total_net_output_bytes rdb_changes_since_last_save rdb_current_bgsave_time_sec rdb_last_bgsave_status
total_commands_processed keyspace_hits keyspace_misses evicted_keys expired_keys connected_slaves uptime_in_seconds redis_version
"""
# influxdata/telegraf 02dff8bc, plugins/inputs/redis/redis.go: RedisFieldTypes, by INFO's names
TELEGRAF = """
active_defrag_hits active_defrag_key_hits active_defrag_key_misses active_defrag_misses active_defrag_running allocator_active
allocator_allocated allocator_frag_bytes allocator_frag_ratio allocator_resident allocator_rss_bytes allocator_rss_ratio
aof_current_rewrite_time_sec aof_enabled aof_last_bgrewrite_status aof_last_cow_size aof_last_rewrite_time_sec aof_last_write_status
aof_rewrite_in_progress aof_rewrite_scheduled blocked_clients client_recent_max_input_buffer client_recent_max_output_buffer
connected_clients clients_in_timeout_table cluster_enabled connected_slaves evicted_keys expire_cycle_cpu_milliseconds expired_keys
expired_stale_perc expired_time_cap_reached_count instantaneous_input_kbps instantaneous_ops_per_sec instantaneous_output_kbps
io_threaded_reads_processed io_threaded_writes_processed keyspace_hits keyspace_misses latest_fork_usec lazyfree_pending_objects loading
lru_clock master_repl_offset maxmemory maxmemory_policy mem_aof_buffer mem_clients_normal mem_clients_slaves mem_fragmentation_bytes
mem_fragmentation_ratio mem_not_counted_for_evict mem_replication_backlog migrate_cached_sockets module_fork_in_progress
module_fork_last_cow_size number_of_cached_scripts pubsub_channels pubsub_patterns rdb_bgsave_in_progress rdb_changes_since_last_save
rdb_current_bgsave_time_sec rdb_last_bgsave_status rdb_last_bgsave_time_sec rdb_last_cow_size rdb_last_save_time redis_version
rejected_connections repl_backlog_active repl_backlog_first_byte_offset repl_backlog_histlen repl_backlog_size rss_overhead_bytes
rss_overhead_ratio second_repl_offset slave_expires_tracked_keys sync_full sync_partial_err sync_partial_ok total_commands_processed
total_connections_received total_net_input_bytes total_net_output_bytes total_reads_processed total_system_memory total_writes_processed
tracking_clients tracking_total_items tracking_total_keys tracking_total_prefixes unexpected_error_replies uptime_in_seconds used_cpu_sys
used_cpu_sys_children used_cpu_user used_cpu_user_children used_memory used_memory_dataset used_memory_dataset_perc used_memory_lua
used_memory_overhead used_memory_peak used_memory_peak_perc used_memory_rss used_memory_scripts used_memory_startup role
"""
TOOLS = {"redis_exporter": REDIS_EXPORTER, "Zabbix": ZABBIX, "Datadog": DATADOG, "Netdata": NETDATA, "Telegraf": TELEGRAF}
MISSING = {  # reason: fields that tools read, and that we do not have
    "several lcores serve commands: INFO dpdk has busy_share of each": "used_cpu_sys_main_thread used_cpu_user_main_thread",
}


def faults(ours, theirs):
    """Of two dicts from fields to sections of INFO, ours and redis-server's: what a tool reads, does not find there, and has no reason."""
    excused = {name for line in MISSING.values() for name in line.split()}
    for tool, fields in TOOLS.items():
        for name in fields.split():
            if name not in theirs:
                yield f"{tool}: redis-server has no {name}"
            elif name not in ours and name not in excused:
                yield f"{tool}: {name} is missing"
            elif name in ours and ours[name] != theirs[name]:
                yield f"{tool}: {name} is in section {ours[name]}, not in {theirs[name]}"
    yield from (f"{name} has a reason to be missing, and is there" for name in sorted(excused & set(ours)))

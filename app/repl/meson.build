repl_lib = static_library('repl',
  files('failover.c', 'psync.c', 'repl.c', 'repl_commands.c', 'repl_feed.c', 'repl_info.c',
    'repl_persist.c', 'repl_role.c', 'replica.c', 'replica_snapshot.c', 'replica_stream.c',
    'shutdown_wait.c', 'stream.c', 'stream_cluster.c', 'stream_memory.c', 'stream_refusal.c',
    'sync.c', 'sync_apply.c', 'sync_burst.c', 'sync_end.c', 'sync_file.c', 'sync_load.c',
    'transitions.c'),
  include_directories: root,
  dependencies: [dpdk, proto_dep, store_dep, cmd_dep, env_dep, net_dep, control_dep, client_dep, persist_dep],
  c_args: dpdk_args + whole)
repl_dep = declare_dependency(link_with: repl_lib,
  dependencies: [control_dep, client_dep, persist_dep])

repl_lib = static_library('repl',
  files('failover.c', 'sync_repl.c', 'sync_repl_note.c', 'mark.c', 'moving_slots.c', 'record.c',
    'repl.c', 'repl_aof.c', 'repl_commands.c', 'repl_feed.c', 'repl_info.c', 'repl_persist.c',
    'repl_role.c', 'stream_cluster.c',
    'sync_info.c', 'sync_refusal.c', 'transitions.c',
    'primary/psync.c', 'primary/replicas.c', 'primary/send_snapshot.c', 'primary/send_stream.c',
    'primary/commit.c', 'primary/send_file.c', 'primary/shutdown_wait.c', 'replica/promise.c',
    'replica/primary_modules.c', 'replica/stream_refusal.c', 'replica/sync.c', 'replica/sync_apply.c',
    'replica/sync_end.c', 'replica/sync_file.c', 'replica/sync_load.c'),
  include_directories: root,
  dependencies: [dpdk, proto_dep, store_dep, cmd_dep, sys_dep, tcp_dep, stream_dep, resp_dep, persist_dep],
  c_args: dpdk_args + whole)
repl_dep = declare_dependency(link_with: repl_lib,
  dependencies: [stream_dep, resp_dep, persist_dep])

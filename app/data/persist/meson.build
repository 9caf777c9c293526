persist_lib = static_library('persist',
  files('allowance.c', 'arrived_slots.c', 'departed_slots.c', 'file_facts.c', 'file_pieces.c',
    'kept_file.c', 'persist.c', 'pile.c', 'recall_file.c', 'replaced_files.c', 'shard_slots.c', 'shutdown.c',
    'snapshot.c', 'snapshot_file.c', 'start_files.c'),
  files('aof/aof.c', 'aof/aof_claim.c', 'aof/aof_commands.c', 'aof/aof_folder.c', 'aof/aof_load.c',
    'aof/aof_mark.c', 'aof/aof_received.c', 'aof/aof_rewrite.c', 'aof/aof_steps.c',
    'aof/aof_whole.c', 'aof/aof_writer.c', 'aof/outdated_aof.c'),
  files('rdb/rdb_compress.c', 'rdb/rdb_estimate.c', 'rdb/rdb_file.c', 'rdb/rdb_keys.c',
    'rdb/rdb_load.c'),
  include_directories: root,
  dependencies: [dpdk, proto_dep, store_dep, cmd_dep, sys_dep, ipc_dep],
  c_args: dpdk_args + whole)
persist_dep = declare_dependency(link_with: persist_lib,
  dependencies: [cmd_dep, sys_dep, ipc_dep])

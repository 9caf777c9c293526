persist_lib = static_library('persist',
  files('allowance.c', 'aof.c', 'aof_claim.c', 'aof_commands.c', 'aof_folder.c', 'aof_load.c',
    'aof_received.c', 'aof_steps.c', 'aof_whole.c',
    'aof_rewrite.c', 'aof_writer.c', 'arrived_slots.c', 'departed_slots.c',
    'file_facts.c', 'file_pieces.c', 'kept_file.c', 'outdated_aof.c', 'persist.c', 'pile.c',
    'rdb_estimate.c', 'rdb_file.c', 'rdb_keys.c', 'rdb_compress.c', 'rdb_load.c',
    'replaced_files.c', 'shard_slots.c', 'shutdown.c', 'snapshot.c', 'snapshot_file.c'),
  include_directories: root,
  dependencies: [dpdk, proto_dep, store_dep, cmd_dep, sys_dep, ipc_dep],
  c_args: dpdk_args + whole)
persist_dep = declare_dependency(link_with: persist_lib,
  dependencies: [cmd_dep, sys_dep, ipc_dep])

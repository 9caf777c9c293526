persist_lib = static_library('persist',
  files('file_pieces.c', 'persist.c', 'rdb_file.c', 'rdb_keys.c', 'rdb_load.c', 'shutdown.c',
    'snapshot.c'),
  include_directories: root,
  dependencies: [dpdk, proto_dep, store_dep, cmd_dep, env_dep, ipc_dep],
  c_args: dpdk_args + whole)
persist_dep = declare_dependency(link_with: persist_lib,
  dependencies: [cmd_dep, env_dep, ipc_dep])

stream_lib = static_library('stream',
  files('dataset.c', 'peers.c', 'stream.c', 'stream_budget.c', 'stream_memory.c'),
  include_directories: root,
  dependencies: [dpdk, proto_dep, cluster_dep, store_dep, sys_dep, ipc_dep],
  c_args: dpdk_args + whole)
stream_dep = declare_dependency(link_with: stream_lib, dependencies: [cluster_dep, store_dep, ipc_dep])

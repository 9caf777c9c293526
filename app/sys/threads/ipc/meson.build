ipc_lib = static_library('ipc',
  files('barrier.c', 'cluster_words.c', 'mail.c', 'messages.c', 'notes.c', 'part.c', 'relax.c'),
  include_directories: root,
  dependencies: [dpdk, proto_dep, store_dep, sys_dep],
  c_args: dpdk_args + whole)
ipc_dep = declare_dependency(link_with: ipc_lib,
  dependencies: [sys_dep])

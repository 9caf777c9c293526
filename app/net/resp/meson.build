resp_lib = static_library('resp',
  files('client.c', 'link.c'),
  include_directories: root,
  dependencies: [dpdk, proto_dep, store_dep, cmd_dep, sys_dep, tcp_dep, ipc_dep],
  c_args: dpdk_args + whole)
resp_dep = declare_dependency(link_with: resp_lib,
  dependencies: [tcp_dep, cmd_dep, ipc_dep])

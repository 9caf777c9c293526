client_lib = static_library('client',
  files('client.c', 'link.c'),
  include_directories: root,
  dependencies: [dpdk, proto_dep, store_dep, cmd_dep, env_dep, net_dep, ipc_dep],
  c_args: dpdk_args + whole)
client_dep = declare_dependency(link_with: client_lib,
  dependencies: [net_dep, cmd_dep, ipc_dep])

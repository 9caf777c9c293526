wire_lib = static_library('wire',
  files('port_recovery.c', 'wire.c'),
  include_directories: root,
  dependencies: [dpdk, proto_dep, sys_dep, ipc_dep, port_dep, tcp_dep],
  c_args: dpdk_args + whole)
wire_dep = declare_dependency(link_with: wire_lib, dependencies: [dpdk, proto_dep, sys_dep, ipc_dep, port_dep, tcp_dep])

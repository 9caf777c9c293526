service_address_lib = static_library('service_address', files('clients.c', 'rounds.c', 'service.c'),
  include_directories: root,
  dependencies: [dpdk, cluster_dep, tcp_dep, kernel_dep, port_dep, wire_dep, node_cluster_dep, sys_dep],
  c_args: dpdk_args + whole)
service_address_dep = declare_dependency(link_with: service_address_lib,
  dependencies: [cluster_dep, tcp_dep, kernel_dep, port_dep, wire_dep, node_cluster_dep, sys_dep])

tcp_lib = static_library('tcp',
  files('conn.c', 'conn_layer.c', 'final_resets.c', 'impair.c', 'link.c', 'neighbour.c', 'owner.c',
    'path_mtu.c', 'pin.c', 'pressure.c', 'reassembly.c', 'service.c', 'sources.c', 'stack.c', 'stack_input.c',
    'stack_other.c', 'stack_output.c', 'tail.c'),
  include_directories: root,
  dependencies: [dpdk, proto_dep],
  c_args: dpdk_args + whole)
tcp_dep = declare_dependency(link_with: tcp_lib, dependencies: [dpdk, proto_dep])

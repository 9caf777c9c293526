kernel_lib = static_library('kernel',
  files('backoff.c', 'conns.c', 'link_sockets.c', 'shared_address.c',
    'socket_file.c', 'socket_table.c', 'tcp_socket.c'),
  include_directories: root,
  dependencies: [dpdk, sys_dep, ipc_dep, tcp_dep],
  c_args: dpdk_args + whole)
kernel_dep = declare_dependency(link_with: kernel_lib, dependencies: [sys_dep, ipc_dep, tcp_dep])

unix_lib = static_library('unix',
  files('relay.c', 'socket_file.c', 'unix_socket.c'),
  include_directories: root,
  dependencies: [dpdk, env_dep, net_dep],
  c_args: dpdk_args + whole)
unix_dep = declare_dependency(link_with: unix_lib, dependencies: [env_dep, net_dep])

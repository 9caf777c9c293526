sentinel_session_lib = static_library('sentinel_session',
  files('replies.c', 'session.c', 'subscriptions.c', 'view.c'),
  include_directories: root, dependencies: [proto_dep, cluster_dep, cmd_dep], c_args: march + whole)
sentinel_session_dep = declare_dependency(link_with: sentinel_session_lib,
  dependencies: [proto_dep, cluster_dep, cmd_dep])

sentinel_lib = static_library('sentinel', files('port.c'),
  include_directories: root, dependencies: [dpdk, sentinel_session_dep, node_cluster_dep],
  c_args: dpdk_args + whole)
sentinel_dep = declare_dependency(link_with: sentinel_lib,
  dependencies: [sentinel_session_dep, node_cluster_dep])

control_lib = static_library('control',
  files('bus.c', 'cluster_node.c', 'cluster_settings.c', 'config_file.c', 'dataset.c', 'effects.c', 'deferred_effects.c', 'hold.c', 'notice_socket.c', 'outbox.c', 'peers.c', 'publish.c', 'replies.c', 'save.c', 'cluster_log.c', 'timeline.c'),
  include_directories: root,
  dependencies: [dpdk, proto_dep, cluster_dep, store_dep, cmd_dep, env_dep, net_dep, kernel_dep],
  c_args: dpdk_args + whole)
control_dep = declare_dependency(link_with: control_lib, dependencies: [cluster_dep, net_dep, env_dep, cmd_dep, kernel_dep])

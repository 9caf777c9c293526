node_cluster_lib = static_library('node_cluster',
  files('bus.c', 'cluster_info.c', 'cluster_node.c', 'cluster_settings.c', 'config_file.c', 'effects.c', 'deferred_effects.c', 'hold.c', 'marks.c', 'node_label.c', 'notice_calls.c', 'notice_socket.c', 'outbox.c', 'publish.c', 'replies.c', 'rest.c', 'save.c', 'service_message.c', 'set_folder.c', 'cluster_log.c', 'timeline.c'),
  files('gate.c', 'knock.c', 'original.c', 'refusals.c', 'signing.c'),
  include_directories: root,
  dependencies: [dpdk, openssl, proto_dep, cluster_dep, store_dep, cmd_dep, sys_dep, tcp_dep, kernel_dep, stream_dep],
  c_args: dpdk_args + whole)
node_cluster_dep = declare_dependency(link_with: node_cluster_lib, dependencies: [openssl, cluster_dep, tcp_dep, sys_dep, cmd_dep, kernel_dep, stream_dep])

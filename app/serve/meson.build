serve_lib = static_library('serve',
  files('bus_messages.c', 'busy.c', 'busy_waiters.c', 'certificate_user.c', 'connections.c',
    'cork.c', 'deliver.c',
    'fence.c', 'gather.c', 'group.c', 'input.c', 'migrate.c', 'park.c', 'pause.c', 'post.c',
    'publish.c', 'queues.c', 'route.c', 'serve.c', 'wait.c', 'waiter.c'),
  include_directories: root,
  dependencies: [dpdk, proto_dep, store_dep, cmd_dep, env_dep, net_dep, client_dep, repl_dep, migration_dep],
  c_args: dpdk_args + whole)
serve_dep = declare_dependency(link_with: serve_lib,
  dependencies: [client_dep, repl_dep, migration_dep])

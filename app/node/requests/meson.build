requests_lib = static_library('requests',
  files('admit.c', 'bus_messages.c', 'busy.c', 'connections.c',
    'cork.c', 'deliver.c',
    'fence.c', 'gather.c', 'group.c', 'input.c', 'migrate.c', 'park.c', 'pause.c', 'post.c',
    'publish.c', 'queues.c', 'receipts.c', 'route.c', 'serve.c', 'wait.c', 'waiter.c'),
  include_directories: root,
  dependencies: [dpdk, proto_dep, store_dep, cmd_dep, sys_dep, tcp_dep, resp_dep, repl_dep, migration_dep],
  c_args: dpdk_args + whole)
requests_dep = declare_dependency(link_with: requests_lib,
  dependencies: [resp_dep, repl_dep, migration_dep])

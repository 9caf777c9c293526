serve_lib = static_library('serve',
  files('serve_remote.c', 'migrate.c', 'serve.c', 'serve_busy.c', 'serve_cork.c', 'serve_gather.c', 'serve_messages.c', 'serve_pause.c',
    'serve_apart.c', 'serve_park.c', 'serve_wait.c'),
  include_directories: root,
  dependencies: [dpdk, proto_dep, store_dep, cmd_dep, env_dep, net_dep, client_dep, repl_dep],
  c_args: dpdk_args + whole)
serve_dep = declare_dependency(link_with: serve_lib,
  dependencies: [client_dep, repl_dep])

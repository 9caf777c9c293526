server_lib = static_library('server',
  files('access.c', 'users.c'),
  files('blocked_client.c', 'command_index.c', 'command_keys.c', 'databases.c', 'execute.c', 'feed.c',
    'handler.c', 'identify.c', 'locks.c', 'memory.c', 'notify.c', 'own_times.c', 'parts.c', 'pubsub.c', 'redirect.c',
    'refuse.c', 'room.c', 'server.c', 'session.c', 'session_wait.c', 'subcommand.c', 'text.c',
    'tick.c', 'transaction.c', 'watch.c'),
  files('stats/acl_log.c', 'stats/latency.c', 'stats/monitor.c', 'stats/private_words.c',
    'stats/slowlog.c', 'stats/timing.c'),
  include_directories: root,
  dependencies: [proto_dep, store_dep, config_dep, acl_dep, script_dep],
  c_args: [march, whole, '-ffp-contract=off'])
server_dep = declare_dependency(link_with: server_lib,
  dependencies: [proto_dep, store_dep, config_dep, acl_dep, cc.find_library('m', required: false)])

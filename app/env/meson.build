env_lib = static_library('env',
  files(get_option('b_sanitize') == 'none' ? ['arena.c', 'pages.c'] : 'arena_malloc.c', 'extents.c', 'card.c', 'clock.c', 'config_load.c', 'config_path.c', 'config_users.c', 'disk.c', 'disk_file.c', 'eal.c', 'eal_defaults.c', 'eal_output.c', 'interface.c', 'netlink.c', 'idle.c', 'launch.c', 'log.c', 'log_line.c', 'machine.c', 'obstacles.c', 'preempt.c', 'relaunch.c', 'resolver.c', 'inspect.c', 'secret.c', 'service.c') +
    (get_option('b_sanitize') == 'thread' ? files('tsan.c') : []),
  files('bind.c', 'host_check.c', 'keeper.c', 'overdraft.c', 'routing.c', 'thread.c', 'worker.c'),
  include_directories: root,
  dependencies: [dpdk, jemalloc, proto_dep, dependency('libbsd')],
  c_args: dpdk_args + whole)
heap_calls = []
if get_option('b_sanitize') == 'thread' # tsan.c
  foreach name : ['rte_malloc', 'rte_zmalloc', 'rte_malloc_socket', 'rte_zmalloc_socket', 'rte_free']
    heap_calls += '-Wl,--wrap=' + name
  endforeach
endif
env_dep = declare_dependency(link_with: env_lib, link_args: heap_calls, dependencies: [dpdk, jemalloc, acl_dep])

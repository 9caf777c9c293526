libmnl = dependency('libmnl')
sys_lib = static_library('sys',
  files(get_option('b_sanitize') == 'none' ? ['memory/arena.c', 'memory/pages.c'] : 'memory/arena_malloc.c'),
  files('memory/eal_heap.c', 'memory/extents.c', 'memory/mapping.c', 'memory/memory_limits.c',
    'memory/obstacles.c', 'memory/overdraft.c', 'memory/purge.c', 'memory/reservation.c'),
  files('process/bind.c', 'process/card.c', 'process/crash_report.c', 'process/eal_option.c',
    'process/footprint.c', 'process/interface.c', 'process/keeper.c', 'process/kernel_file.c',
    'process/libraries.c', 'process/local_route.c', 'process/machine.c', 'process/netlink.c',
    'process/relaunch.c',
    'process/routing.c', 'process/secret.c', 'process/service.c', 'process/stopping.c',
    'process/thread_end.c'),
  files('start/config_load.c', 'start/config_path.c', 'start/config_users.c', 'start/eal.c',
    'start/eal_defaults.c', 'start/eal_output.c', 'start/host_check.c', 'start/launch.c',
    'start/ulimits.c'),
  files('threads/clock.c', 'threads/crash.c', 'threads/disk.c', 'threads/disk_file.c',
    'threads/folder.c', 'threads/idle.c', 'threads/log.c', 'threads/log_line.c',
    'threads/preempt.c', 'threads/resolver.c', 'threads/thread.c', 'threads/worker.c'),
  get_option('b_sanitize') == 'thread' ? files('threads/tsan.c') : [],
  include_directories: root,
  dependencies: [dpdk, jemalloc, proto_dep, libmnl, dependency('libbsd'), dependency('libsystemd')],
  c_args: dpdk_args + whole)
heap_calls = []
if get_option('b_sanitize') == 'thread' # tsan.c
  foreach name : ['rte_malloc', 'rte_zmalloc', 'rte_malloc_socket', 'rte_zmalloc_socket', 'rte_free']
    heap_calls += '-Wl,--wrap=' + name
  endforeach
endif
sys_dep = declare_dependency(link_with: sys_lib, link_args: heap_calls, dependencies: [dpdk, jemalloc, libmnl, acl_dep])

subdir('threads/ipc')

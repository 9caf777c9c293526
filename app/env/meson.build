env_lib = static_library('env',
  files(get_option('b_sanitize') == 'none' ? ['arena.c', 'pages.c'] : 'arena_malloc.c', 'extents.c', 'card.c', 'clock.c', 'config_load.c', 'eal.c', 'eal_output.c', 'idle.c', 'launch.c', 'log.c', 'machine.c', 'port.c', 'port_plan.c', 'port_watch.c', 'preempt.c', 'profile.c', 'relaunch.c', 'resolver.c', 'rss.c', 'inspect.c', 'isolate.c', 'secret.c', 'service.c', 'vlan.c') +
    (get_option('b_sanitize') == 'thread' ? files('tsan.c') : []),
  include_directories: root,
  dependencies: [dpdk, jemalloc, proto_dep, dependency('libbsd')],
  c_args: dpdk_args + whole + ['-DPROFILE_DIR="' + get_option('prefix') / get_option('datadir') / 'pollis/drivers-config"'])
install_subdir(meson.project_source_root() / 'drivers-config', install_dir: get_option('datadir') / 'pollis')
heap_calls = []
if get_option('b_sanitize') == 'thread' # tsan.c
  foreach name : ['rte_malloc', 'rte_zmalloc', 'rte_malloc_socket', 'rte_zmalloc_socket', 'rte_free']
    heap_calls += '-Wl,--wrap=' + name
  endforeach
endif
env_dep = declare_dependency(link_with: env_lib, link_args: heap_calls, dependencies: [dpdk, jemalloc])

# A program finds its profiles in ../share/pollis of its own folder: those of the build folder find the source's.
foreach prefix : [meson.project_build_root(), meson.project_build_root() / 'app']
  run_command('sh', '-c', 'mkdir -p "$1" && ln -sfn "$2" "$1/drivers-config"', 'sh',
    prefix / 'share/pollis', meson.project_source_root() / 'drivers-config', check: true)
endforeach

foreach path : ['memory/extents', 'memory/obstacles', 'memory/purge', 'process/card',
  'process/crash', 'process/eal_option', 'process/keeper', 'process/service', 'start/eal',
  'start/eal_output', 'start/host_check', 'start/launch', 'threads/clock', 'threads/disk',
  'threads/idle', 'threads/preempt', 'threads/resolver']
  name = fs.name(path)
  test('unit/' + name,
    executable('test_' + name, fs.parent(path) / 'test_' + name + '.c', include_directories: root, override_options: quick, dependencies: [sys_dep, check],
      c_args: dpdk_args),
    suite: 'unit', protocol: 'exitcode', timeout: 60, priority: 1) # some of them mostly sleep
endforeach

test('unit/config_load',
  executable('test_config_load', 'start/test_config_load.c', include_directories: root, override_options: quick,
    dependencies: [sys_dep, config_dep, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/pages',
  executable('test_pages', 'memory/test_pages.c', include_directories: root, override_options: quick,
    dependencies: [sys_dep, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/memory_limits',
  executable('test_memory_limits', 'memory/test_memory_limits.c', include_directories: root, override_options: quick,
    dependencies: [sys_dep, check], c_args: dpdk_args, link_args: '-Wl,--wrap=fopen64'),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

foreach name : ['card', 'clock', 'disk', 'eal_output', 'extents', 'host_check', 'launch', 'obstacles', 'preempt', 'resolver', 'service']
  test('unit/' + name,
    executable('test_' + name, 'test_' + name + '.c', include_directories: root, override_options: quick, dependencies: [env_dep, check],
      c_args: dpdk_args),
    suite: 'unit', protocol: 'exitcode', timeout: 60)
endforeach

test('unit/config_load',
  executable('test_config_load', 'test_config_load.c', include_directories: root, override_options: quick,
    dependencies: [env_dep, config_dep, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/lcore_telemetry',
  executable('test_lcore_telemetry', 'test_telemetry.c', include_directories: root, override_options: quick,
    dependencies: [loop_dep, dpdk, jemalloc, check, dependency('threads')], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/lcore_repl_log',
  executable('test_lcore_repl_log', 'test_repl_log.c', objects: loop_lib.extract_objects('repl_log.c'), include_directories: root,
    override_options: quick, dependencies: [node_cluster_dep, dpdk, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/lcore_control_calls',
  executable('test_lcore_control_calls', 'test_control_calls.c', include_directories: root, override_options: quick,
    dependencies: [loop_dep, dpdk, jemalloc, check], c_args: dpdk_args, link_args: '-Wl,--wrap=mail_send,--wrap=relax_sleep_briefly'),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

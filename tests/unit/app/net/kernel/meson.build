test('unit/kernel_conns',
  executable('test_kernel_conns', 'test_kernel_conns.c', include_directories: root, override_options: quick,
    dependencies: [dpdk, kernel_dep, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 120)

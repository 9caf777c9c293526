test('unit/tls',
  executable('test_tls', 'test_tls.c', include_directories: root, override_options: quick,
    dependencies: [dpdk, tls_dep, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 120)

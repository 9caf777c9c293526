test('unit/unix_socket',
  executable('test_unix_socket', 'test_unix_socket.c', include_directories: root, override_options: quick,
    dependencies: [dpdk, unix_dep, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 120)

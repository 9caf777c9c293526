# The keeper's library would link the whole node.
test('unit/keeper_last_address',
  executable('test_keeper_last_address', 'test_last_address.c', include_directories: root, override_options: quick,
    objects: keeper_lib.extract_objects('last_address.c'),
    dependencies: [dpdk, tcp_dep, cluster_dep, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

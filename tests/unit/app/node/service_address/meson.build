test('unit/service_clients',
  executable('test_service_clients', 'test_clients.c', include_directories: root, override_options: quick,
    objects: service_address_lib.extract_objects('clients.c', 'rounds.c'),
    dependencies: [dpdk, tcp_dep, store_dep, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/tls',
  executable('test_tls', 'test_tls.c', include_directories: root, override_options: quick,
    dependencies: [dpdk, tls_dep, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 120)
test('unit/tls_record',
  executable('test_tls_record', 'test_record.c', override_options: quick,
    dependencies: [tls_session_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 120)
test('unit/tls_peers',
  executable('test_tls_peers', 'test_peers.c', include_directories: root, override_options: quick,
    dependencies: [dpdk, tls_dep, check, dependency('gnutls', include_type: 'system')],
    c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 120)
test('unit/tls_libraries',
  executable('test_tls_libraries', 'test_libraries.c', override_options: quick,
    dependencies: [tls_session_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 120)

# Parts of app/net/resp that need no EAL, compiled into their tests.
test('unit/client',
  executable('test_client', 'test_client.c', '../../../../../app/net/resp/client.c', include_directories: root,
    override_options: quick, dependencies: [cmd_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

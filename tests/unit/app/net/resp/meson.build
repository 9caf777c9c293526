# Parts of app/net/resp that need no EAL, linked into their tests.
test('unit/client',
  executable('test_client', 'test_client.c', objects: resp_lib.extract_objects('client.c'), include_directories: root,
    override_options: quick, dependencies: [cmd_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

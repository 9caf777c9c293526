test('unit/serve_waiter',
  executable('test_serve_waiter', 'test_waiter.c', '../../../../app/serve/waiter.c', '../../../../app/ipc/part.c',
    include_directories: root, override_options: quick, dependencies: [cmd_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

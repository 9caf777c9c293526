# Parts of app/client that need no EAL, compiled into their tests.
test('unit/client_remote_call',
  executable('test_client_remote_call', 'test_remote_call.c', '../../../../app/client/remote_call.c', '../../../../app/ipc/part.c',
    include_directories: root, override_options: quick, dependencies: [cmd_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/client_messages',
  executable('test_client_messages', 'test_messages.c', '../../../../app/client/messages.c', '../../../../app/client/remote_call.c', '../../../../app/ipc/part.c', include_directories: root,
    override_options: quick, dependencies: [cmd_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/client',
  executable('test_client', 'test_client.c', '../../../../app/client/client.c', include_directories: root,
    override_options: quick, dependencies: [cmd_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

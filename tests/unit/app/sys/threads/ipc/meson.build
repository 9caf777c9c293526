foreach name : ['mail', 'notes']
  test('unit/ipc_' + name,
    executable('test_ipc_' + name, 'test_' + name + '.c', include_directories: root,
      override_options: quick, dependencies: [dpdk, proto_dep, ipc_dep, store_dep, jemalloc, check], c_args: dpdk_args),
    suite: 'unit', protocol: 'exitcode', timeout: 60)
endforeach

test('unit/ipc_messages',
  executable('test_ipc_messages', 'test_messages.c', objects: ipc_lib.extract_objects('messages.c', 'part.c'), include_directories: root,
    override_options: quick, dependencies: [cmd_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

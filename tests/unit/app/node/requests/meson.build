test('unit/serve_waiter',
  executable('test_serve_waiter', 'test_waiter.c',
    objects: [requests_lib.extract_objects('waiter.c'), ipc_lib.extract_objects('part.c')],
    include_directories: root, override_options: quick, dependencies: [cmd_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

# The node's own objects, with fakes in the place of app/net/tcp, mail and replication.
fake_node = static_library('fake_node', 'fake_conn.c', 'fake_node.c',
  objects: [requests_lib.extract_all_objects(recursive: false),
    resp_lib.extract_all_objects(recursive: false),
    ipc_lib.extract_objects('messages.c', 'part.c')],
  include_directories: root, override_options: quick, dependencies: [proto_dep, check], c_args: march)
foreach name : ['fences', 'leaving', 'parking', 'requests', 'sync_wait', 'tracking', 'turns', 'waiting']
  test('unit/serve_' + name,
    executable('test_serve_' + name, 'test_' + name + '.c', link_with: fake_node,
      override_options: quick, dependencies: [checked_cmd_dep, check], c_args: march),
    suite: 'unit', protocol: 'exitcode', timeout: 60)
endforeach

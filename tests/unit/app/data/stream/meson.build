test('unit/repl_stream',
  executable('test_repl_stream', 'test_stream.c', objects: stream_lib.extract_objects('stream.c'), include_directories: root,
    override_options: quick, dependencies: [proto_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/stream_budget',
  executable('test_stream_budget', 'test_stream_budget.c', objects: stream_lib.extract_objects('stream_budget.c'),
    include_directories: root, override_options: quick, dependencies: [proto_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/control_dataset',
  executable('test_control_dataset', 'test_dataset.c', include_directories: root,
    override_options: quick, dependencies: [dpdk, proto_dep, stream_dep, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

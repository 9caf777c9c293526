# Parts of app/data/repl that need no EAL, linked into their tests.
test('unit/repl_stream_refusal',
  executable('test_repl_stream_refusal', 'test_stream_refusal.c', objects: repl_lib.extract_objects('replica/stream_refusal.c'),
    include_directories: root, override_options: quick, dependencies: [cmd_dep, check],
    c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

stream_objects = [stream_lib.extract_objects('stream.c'), ipc_lib.extract_objects('relax.c')]
sync_objects = [repl_lib.extract_objects('replica/stream_refusal.c', 'replica/sync_apply.c'), stream_objects]
test('unit/repl_sync_apply',
  executable('test_repl_sync_apply', 'test_sync_apply.c', objects: sync_objects, include_directories: root,
    override_options: quick, dependencies: [dpdk, cmd_dep, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/repl_psync',
  executable('test_repl_psync', 'test_psync.c', objects: [repl_lib.extract_objects('primary/psync.c'), stream_objects],
    include_directories: root, override_options: quick, dependencies: [dpdk, cmd_dep, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/repl_promise',
  executable('test_repl_promise', 'test_promise.c',
    objects: repl_lib.extract_objects('synchronous/promise.c', 'synchronous/record.c', 'synchronous/mark.c', 'synchronous/sync_repl_note.c'),
    include_directories: root, override_options: quick, dependencies: [dpdk, cluster_dep, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/moving_slots',
  executable('test_moving_slots', 'test_moving_slots.c', objects: repl_lib.extract_objects('moving_slots.c'),
    include_directories: root, override_options: quick, dependencies: [cmd_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/set_plan',
  executable('test_set_plan', 'test_set_plan.c', objects: repl_lib.extract_objects('set/plan.c', 'set/report.c'),
    include_directories: root, override_options: quick, dependencies: [cmd_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

# Parts of app/data/repl that need no EAL, compiled into their tests.
test('unit/repl_stream_refusal',
  executable('test_repl_stream_refusal', 'test_stream_refusal.c', '../../../../../app/data/repl/replica/stream_refusal.c',
    include_directories: root, override_options: quick, dependencies: [cmd_dep, check],
    c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

sync_sources = []
foreach name : ['replica/stream_refusal', 'replica/sync_apply']
  sync_sources += files('../../../../../app/data/repl/' + name + '.c')
endforeach
sync_sources += files('../../../../../app/data/stream/stream.c')
sync_sources += files('../../../../../app/sys/threads/ipc/relax.c')
test('unit/repl_sync_apply',
  executable('test_repl_sync_apply', 'test_sync_apply.c', sync_sources, include_directories: root,
    override_options: quick, dependencies: [dpdk, cmd_dep, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/repl_psync',
  executable('test_repl_psync', 'test_psync.c', '../../../../../app/data/repl/primary/psync.c', '../../../../../app/data/stream/stream.c', '../../../../../app/sys/threads/ipc/relax.c',
    include_directories: root, override_options: quick, dependencies: [dpdk, cmd_dep, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/repl_transitions',
  executable('test_repl_transitions', 'test_transitions.c', '../../../../../app/data/repl/transitions.c',
    include_directories: root, override_options: quick, dependencies: [proto_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/repl_promise',
  executable('test_repl_promise', 'test_promise.c', '../../../../../app/data/repl/replica/promise.c', '../../../../../app/data/repl/record.c',
    '../../../../../app/data/repl/mark.c', '../../../../../app/data/repl/lossless_note.c',
    include_directories: root, override_options: quick, dependencies: [dpdk, cluster_dep, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/moving_slots',
  executable('test_moving_slots', 'test_moving_slots.c', '../../../../../app/data/repl/moving_slots.c',
    include_directories: root, override_options: quick, dependencies: [cmd_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

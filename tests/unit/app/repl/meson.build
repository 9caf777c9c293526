# Parts of app/repl that need no EAL, compiled into their tests.
test('unit/repl_stream_refusal',
  executable('test_repl_stream_refusal', 'test_stream_refusal.c', '../../../../app/repl/replica/stream_refusal.c',
    include_directories: root, override_options: quick, dependencies: [cmd_dep, check],
    c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/repl_stream',
  executable('test_repl_stream', 'test_stream.c', '../../../../app/repl/stream.c', include_directories: root,
    override_options: quick, dependencies: [proto_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

sync_sources = []
foreach name : ['stream', 'replica/stream_refusal', 'replica/sync_apply']
  sync_sources += files('../../../../app/repl/' + name + '.c')
endforeach
sync_sources += files('../../../../app/ipc/relax.c')
test('unit/repl_sync_apply',
  executable('test_repl_sync_apply', 'test_sync_apply.c', sync_sources, include_directories: root,
    override_options: quick, dependencies: [dpdk, cmd_dep, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/repl_psync',
  executable('test_repl_psync', 'test_psync.c', '../../../../app/repl/primary/psync.c', '../../../../app/repl/stream.c', '../../../../app/ipc/relax.c',
    include_directories: root, override_options: quick, dependencies: [dpdk, cmd_dep, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/repl_transitions',
  executable('test_repl_transitions', 'test_transitions.c', '../../../../app/repl/transitions.c',
    include_directories: root, override_options: quick, dependencies: [proto_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/repl_promise',
  executable('test_repl_promise', 'test_promise.c', '../../../../app/repl/replica/promise.c', '../../../../app/repl/record.c',
    '../../../../app/repl/mark.c', '../../../../app/repl/lossless_note.c',
    include_directories: root, override_options: quick, dependencies: [dpdk, cluster_dep, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

# Parts of app/repl that need no EAL, compiled into their tests.
rdb_folders = [
  '-DGOLDEN_FILES="' + meson.project_source_root() / 'tests/golden/rdb-files' + '"',
  '-DGOLDEN_NEWER="' + meson.project_source_root() / 'tests/golden/newer' + '"',
  '-DEXTERNAL_FILES="' + meson.project_source_root() / '../shared/rdb-files' + '"',
]
foreach name : ['rdb_keys', 'stream_refusal']
  test('unit/repl_' + name,
    executable('test_repl_' + name, 'test_' + name + '.c', '../../../../app/repl/' + name + '.c',
      include_directories: root, override_options: quick, dependencies: [cmd_dep, check],
      c_args: [march, rdb_folders]),
    suite: 'unit', protocol: 'exitcode', timeout: 60)
endforeach

foreach name : ['external', 'newer']
  test('unit/repl_rdb_' + name,
    executable('test_repl_rdb_' + name, 'test_rdb_' + name + '.c', '../../../../app/repl/rdb_keys.c',
      include_directories: root, override_options: quick, dependencies: [cmd_dep, check],
      c_args: [march, rdb_folders]),
    suite: 'unit', protocol: 'exitcode', timeout: 60)
endforeach

test('unit/repl_stream',
  executable('test_repl_stream', 'test_stream.c', '../../../../app/repl/stream.c', include_directories: root,
    override_options: quick, dependencies: [proto_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/repl_file_pieces',
  executable('test_repl_file_pieces', 'test_file_pieces.c', '../../../../app/repl/file_pieces.c', include_directories: root,
    override_options: quick, dependencies: [dpdk, proto_dep, control_dep, store_dep, jemalloc, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

sync_sources = []
foreach name : ['stream', 'stream_refusal', 'sync_apply', 'sync_burst']
  sync_sources += files('../../../../app/repl/' + name + '.c')
endforeach
sync_sources += files('../../../../app/ipc/relax.c')
test('unit/repl_sync_apply',
  executable('test_repl_sync_apply', 'test_sync_apply.c', sync_sources, include_directories: root,
    override_options: quick, dependencies: [dpdk, cmd_dep, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/repl_psync',
  executable('test_repl_psync', 'test_psync.c', '../../../../app/repl/psync.c', '../../../../app/repl/stream.c', '../../../../app/ipc/relax.c',
    include_directories: root, override_options: quick, dependencies: [dpdk, cmd_dep, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/repl_transitions',
  executable('test_repl_transitions', 'test_transitions.c', '../../../../app/repl/transitions.c',
    include_directories: root, override_options: quick, dependencies: [proto_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

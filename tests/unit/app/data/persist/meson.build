# Parts of app/data/persist that need no EAL, linked into their tests.
rdb_folders = [
  '-DGOLDEN_FILES="' + meson.project_source_root() / 'tests/golden/rdb-files' + '"',
  '-DGOLDEN_NEWER="' + meson.project_source_root() / 'tests/golden/newer' + '"',
  '-DEXTERNAL_FILES="' + meson.project_source_root() / get_option('rdb_files') + '"',
]
foreach name : ['keys', 'newer', 'templates'] + (get_option('rdb_files') == '' ? [] : ['external'])
  test('unit/persist_rdb_' + name,
    executable('test_persist_rdb_' + name, 'test_rdb_' + name + '.c', objects: persist_lib.extract_objects('rdb/rdb_keys.c', 'rdb/rdb_estimate.c'),
      include_directories: root, override_options: quick, dependencies: [cmd_dep, check],
      c_args: [march, rdb_folders]),
    suite: 'unit', protocol: 'exitcode', timeout: 60)
endforeach

test('unit/persist_file_pieces',
  executable('test_persist_file_pieces', 'test_file_pieces.c', objects: persist_lib.extract_objects('file_pieces.c'), include_directories: root,
    override_options: quick, dependencies: [dpdk, proto_dep, sys_dep, store_dep, jemalloc, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/persist_shard_slots',
  executable('test_persist_shard_slots', 'test_shard_slots.c', objects: persist_lib.extract_objects('shard_slots.c'),
    include_directories: root, override_options: quick, dependencies: [proto_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/persist_aof_steps',
  executable('test_persist_aof_steps', 'test_aof_steps.c', objects: persist_lib.extract_objects('aof/aof_steps.c'),
    include_directories: root, override_options: quick, dependencies: [proto_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/persist_allowance',
  executable('test_persist_allowance', 'test_allowance.c', objects: persist_lib.extract_objects('allowance.c'),
    include_directories: root, override_options: quick, dependencies: [proto_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

golden_rdb = '-DGOLDEN_RDB="' + meson.project_source_root() / 'tests/golden/rdb' + '"'
rdb_transcript = static_library('rdb_transcript', 'transcript.c', override_options: quick, dependencies: [proto_dep, check], c_args: march)
foreach name : ['dump', 'lzf', 'packed', 'reader', 'recall_note', 'writer']
  test('unit/rdb_' + name,
    executable('test_rdb_' + name, 'test_' + name + '.c',
      override_options: quick, dependencies: [proto_dep, check], link_with: rdb_transcript, c_args: march + golden_rdb),
    suite: 'unit', protocol: 'exitcode', timeout: 120)
endforeach
# Not a test of its own: tests/interop/server/test_rdb.py runs it.
executable('rdb_copy', 'rdb_copy.c', dependencies: proto_dep, c_args: march)

golden_nodes = '-DGOLDEN_NODES="@0@"'.format(meson.project_source_root() / 'tests/golden/nodes')
foreach name : ['command', 'nodes_file', 'render']
  test('unit/cluster_' + name,
    executable('test_cluster_' + name, 'test_' + name + '.c',
      override_options: quick, dependencies: [cluster_dep, check], c_args: march + [golden_nodes], include_directories: root),
    suite: 'unit', protocol: 'exitcode', timeout: 120)
endforeach

golden_bus = '-DGOLDEN_BUS="@0@"'.format(meson.project_source_root() / 'tests/golden/bus-pollis-0.5.0.bin')
golden_notice = '-DGOLDEN_NOTICE="@0@"'.format(meson.project_source_root() / 'tests/golden/notice-pollis-0.5.0.bin')
test('unit/cluster_released_bus',
  executable('test_cluster_released_bus', 'test_released_bus.c',
    override_options: quick, dependencies: [cluster_dep, check], c_args: march + [golden_bus, golden_notice], include_directories: root),
  suite: 'unit', protocol: 'exitcode', timeout: 120)

seeds = '-DSEEDS="@0@"'.format(meson.project_source_root() / 'tests/fuzz/corpus/cluster')
test('unit/cluster_fuzz_reach',
  executable('test_cluster_fuzz_reach', 'test_fuzz_reach.c', '../../fuzz/fuzz_cluster.c',
    override_options: quick, dependencies: [cluster_dep, check], c_args: march + [seeds], include_directories: root),
  suite: 'unit', protocol: 'exitcode', timeout: 120)

# Decisions: cluster_fixture.c is a few whole nodes in virtual time.
cluster_fixture = static_library('cluster_fixture', 'cluster_fixture.c',
  dependencies: [cluster_dep, check], c_args: march, include_directories: root)
foreach name : ['acquire', 'address_choice', 'address_holder', 'address_naming', 'announce', 'arbiter', 'ballot', 'consent', 'credential', 'debug', 'detector', 'dispatch', 'election', 'failure', 'gossip', 'grant_note', 'handshake', 'health', 'link', 'manual', 'quick', 'recovery', 'restart', 'waits', 'role', 'roster', 'shard', 'slots', 'stale_marks', 'step', 'succession', 'sync_silence', 'term', 'view', 'zones']
  test('unit/cluster_' + name,
    executable('test_cluster_' + name, 'test_' + name + '.c', link_with: cluster_fixture,
      override_options: quick, dependencies: [cluster_dep, check], c_args: march, include_directories: root),
    suite: 'unit', protocol: 'exitcode', timeout: 120)
endforeach

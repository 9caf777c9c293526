# Each target is fuzz_<name>.c with its seeds in corpus/<name>. Without -Dfuzz=true a driver replays the seeds and changes of them
# (suite fuzz-smoke); with it (scripts/sim fuzz, clang) the targets are libFuzzer's.

moving_slots_dep = declare_dependency(sources: files('../../app/data/repl/moving_slots.c'),
  dependencies: cmd_dep)
set_report_dep = declare_dependency(sources: files('../../app/data/repl/set/report.c'),
  dependencies: cmd_dep)

fuzz_targets = [ # name, dependency by name of variable, changes of each seed in fuzz-smoke
  ['resp', 'proto_dep', '500'],
  ['reply', 'proto_dep', '500'],
  ['primary_line', 'proto_dep', '500'],
  ['rdb', 'proto_dep', '500'],
  ['recall_note', 'proto_dep', '500'],
  ['aof_manifest', 'proto_dep', '500'],
  ['aof_incr', 'proto_dep', '500'],
  ['packet', 'proto_dep', '500'],
  ['bus', 'proto_dep', '100'],
  ['cluster', 'cluster_dep', '20'],
  ['service', 'tcp_dep', '100'],
  ['gate', 'node_cluster_dep', '20'],
  ['sentinel', 'sentinel_session_dep', '500'],
  ['options', 'proto_dep', '500'],
  ['config', 'cmd_dep', '100'],
  ['acl', 'cmd_dep', '100'],
  ['restore', 'cmd_dep', '500'],
  ['command', 'checked_cmd_dep', '100'],
  ['nodes_file', 'cluster_dep', '200'],
  ['moving_text', 'moving_slots_dep', '200'],
  ['set_report', 'set_report_dep', '500'],
  ['hll', 'cmd_dep', '200'],
  ['first_line', 'script_dep', '500'],
  ['cjson', 'script_dep', '500'],
  ['cmsgpack', 'script_dep', '500'],
  ['struct', 'script_dep', '500'],
  ['short_script', 'script_dep', '200'],
  ['stack', 'tcp_dep', '50'],
  ['ipv6', 'tcp_dep', '100'],
  ['tls_content', 'proto_dep', '500'],
  ['tls_records', 'tls_session_dep', '500'],
]

if not get_option('fuzz')
  fuzz_driver = static_library('fuzz_driver', 'driver.c', dependencies: proto_dep, c_args: march)
endif

foreach target : fuzz_targets
  name = target[0]
  if target[1] in ['tcp_dep', 'tls_session_dep', 'node_cluster_dep', 'sentinel_session_dep'] and not dpdk.found()
    continue
  endif
  sources = files('fuzz_' + name + '.c')
  deps = [get_variable(target[1])]
  args = march
  if target[1] in ['tcp_dep', 'node_cluster_dep']
    deps += dpdk
    args = dpdk_args
  endif
  if name == 'gate'
    deps += declare_dependency(dependencies: [jemalloc, cluster_dep], link_args: '-Wl,--wrap=log_warning')
  endif
  if name == 'service'
    sources += files('../../app/db/store/allocator.c', '../../app/node/service_address/clients.c',
      '../../app/node/service_address/rounds.c')
  endif
  if get_option('fuzz')
    executable('fuzz_' + name, sources,
      include_directories: root, dependencies: deps,
      c_args: args, link_args: '-fsanitize=fuzzer',
      build_by_default: false)
  else
    replay = executable('fuzz_' + name, sources, link_whole: fuzz_driver,
      include_directories: root, dependencies: deps, c_args: args)
    test('fuzz-smoke/' + name, replay,
      args: ['--changes', target[2], meson.current_source_dir() / 'corpus' / name],
      suite: 'fuzz-smoke', protocol: 'exitcode', timeout: 120)
  endif
endforeach

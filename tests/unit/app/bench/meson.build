foreach name : ['histogram', 'load', 'options', 'workload']
  test('unit/bench_' + name,
    executable('test_bench_' + name, 'test_' + name + '.c', override_options: quick, dependencies: [bench_dep, check], c_args: march),
    suite: 'unit', protocol: 'exitcode', timeout: 60)
endforeach
test('unit/bench_flood',
  executable('test_bench_flood', 'test_flood.c', objects: pollis_bench.extract_objects('flood.c'), include_directories: root,
    override_options: quick, dependencies: [dpdk, proto_dep, tcp_dep, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

# Run by hand and by scripts/bench; the test only shows that they still run.
if not dpdk.found()
  subdir_done()
endif
bench_parts = executable('bench_parts', 'parts.c', include_directories: root, dependencies: [loop_dep, jemalloc], c_args: dpdk_args)
test('bench/parts', bench_parts, args: ['--no-huge', '-m', '128', '--no-pci', '--no-shconf', '--no-telemetry', '--log-level', 'error',
  '-l', '0', '--', '1600'], suite: 'unit', protocol: 'exitcode', timeout: 60)

bench_apply = executable('bench_apply', 'apply.c', include_directories: root,
  objects: [sync_objects, sys_lib.extract_objects('threads/preempt.c'), ipc_lib.extract_objects('barrier.c')],
  dependencies: [dpdk, cmd_dep, dependency('threads')], c_args: dpdk_args)
test('bench/apply', bench_apply, args: ['1000', '1'], suite: 'unit', protocol: 'exitcode', timeout: 60)

# Linked as the node is, which takes long: scripts/bench lcores builds it.
executable('bench_lcores', 'lcores.c', bench_lcore_sources, include_directories: root,
  dependencies: [loop_dep, bench_dep, jemalloc], c_args: dpdk_args + whole, link_args: whole_link, build_by_default: false)
executable('bench_lossless', 'lossless.c', include_directories: root,
  objects: pollis_bench.extract_objects(bench_lcore_sources),
  dependencies: [loop_dep, bench_dep, jemalloc], c_args: dpdk_args)
# Linked as the node is: scripts/build count builds it.
if cc.has_header('valgrind/callgrind.h')
  executable('bench_count', 'count.c', include_directories: root,
    objects: pollis_bench.extract_objects(bench_lcore_sources),
    dependencies: [loop_dep, bench_dep, jemalloc], c_args: dpdk_args + whole, link_args: whole_link, build_by_default: false)
endif
shared_module('slow_disk', 'slow_disk.c', name_prefix: '', override_options: ['b_sanitize=none'])
subdir('tail')

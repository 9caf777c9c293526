test('unit/lcore_congestion', executable('test_lcore_congestion', 'test_congestion.c', include_directories: root, override_options: quick, dependencies: check),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

net_ring = meson.get_compiler('c').find_library('rte_net_ring', required: false)
if net_ring.found()
  test('unit/lcore_wire',
    executable('test_lcore_wire', 'test_wire.c', include_directories: root, override_options: quick,
      dependencies: [wire_dep, dpdk, net_ring, jemalloc, check, dependency('threads')], c_args: dpdk_args),
    suite: 'unit', protocol: 'exitcode', timeout: 60)
endif

test('unit/lcore_wire_limits',
  executable('test_lcore_wire_limits', 'test_wire_limits.c', include_directories: root, override_options: quick,
    dependencies: [wire_dep, dpdk, jemalloc, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

test('unit/lcore_port_recovery',
  executable('test_lcore_port_recovery', 'test_port_recovery.c', include_directories: root, override_options: quick,
    dependencies: [wire_dep, dpdk, jemalloc, check], c_args: dpdk_args),
  suite: 'unit', protocol: 'exitcode', timeout: 60)

# Everything here passes without root, hugepages and a NIC, and needs no Python package.
# The live tests are run by pytest.
check = declare_dependency(dependencies: check,
  compile_args: '-include' + meson.current_source_dir() / 'unit/quick_check.h')
# In the tests, cluster_dep includes the checker of a node's view.
cluster_dep = declare_dependency(dependencies: cluster_dep,
  link_with: static_library('view_check', 'unit/cluster/view_check.c', dependencies: cluster_dep, c_args: march))
subdir('unit')
subdir('pkt')
subdir('history')
subdir('sim')
subdir('stress')
subdir('scenario')
subdir('fuzz')
subdir('diff')
subdir('bench')
if dpdk.found() # preloaded by tests/interop/network/test_port_faults.py
  shared_module('faulty_port', 'lab/faulty_port.c', name_prefix: '', c_args: dpdk_args,
    dependencies: dpdk.partial_dependency(compile_args: true, includes: true),
    override_options: ['b_sanitize=none'])
  # Preloaded by tests/lab/card.py.
  shared_module('card_driver', 'lab/card_driver/quirks.c', 'lab/card_driver/receive.c',
    'lab/card_driver/receive_ring.c', 'lab/card_driver/setup.c',
    'lab/card_driver/steering.c', 'lab/card_driver/transmit.c', name_prefix: '', c_args: dpdk_args,
    include_directories: root, dependencies: [dpdk, xxhash], override_options: ['b_sanitize=none'])
endif
# Preloaded by tests/lab/aof.py.
shared_module('faulty_disk', 'lab/faulty_disk.c', name_prefix: '', override_options: ['b_sanitize=none'])
# Preloaded by tests/lab/cuts.py.
shared_module('old_kernel', 'lab/old_kernel.c', name_prefix: '', override_options: ['b_sanitize=none'])
# Preloaded by tests/interop/operations/test_clock_jumps.py.
shared_module('faulty_tsc', 'lab/faulty_tsc.c', name_prefix: '', override_options: ['b_sanitize=none'])

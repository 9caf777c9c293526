# Simulators: virtual time, faults drawn from a seed.
# scripts/test omits the suite full, and --all omits the suite brief, which has a part of its seeds.

# A sanitized build does not repeat the seeds of the release build.
other_seeds = get_option('b_sanitize') == 'none' ? [] : ['--first', '1001']

sim_tcp_pair = executable('sim_tcp_pair', files('tcp_pair.c'),
  dependencies: proto_dep,
  c_args: march)
test('sim/tcp_pair', sim_tcp_pair, args: ['--seeds', '100'] + other_seeds, suite: 'sim', timeout: 300)

sim_explore = executable('sim_explore', files('explore.c'), dependencies: proto_dep, c_args: march)
test('sim/explore', sim_explore, args: ['--depth', '7'], suite: 'sim', timeout: 300)

if dpdk.found()
  sim_stack_pair = executable('sim_stack_pair', files('stack_pair.c'),
    include_directories: root,
    dependencies: [dpdk, proto_dep, tcp_dep],
    c_args: dpdk_args)
  seeds = get_option('b_sanitize') == 'none' ? 40 : 8
  test('sim/stack_pair', sim_stack_pair, args: ['--seeds', seeds.to_string()] + other_seeds, suite: ['sim', 'full'], timeout: 300)
  test('sim/stack_pair_brief', sim_stack_pair, args: ['--seeds', '14'], suite: ['sim', 'brief'], timeout: 300)
  test('sim/stack_pair_segmentation', sim_stack_pair, args: ['--seeds', (seeds / 2).to_string(), '--segmentation'] + other_seeds, suite: 'sim', timeout: 300)
  subdir('node')
endif

subdir('cluster')

# Simulators: virtual time, faults drawn from a seed.
# The suite brief has a part of the seeds of the suite full. scripts/test runs brief. --all runs full
# in the release build, and brief in the sanitized one, which takes 5 to 9 times as long for a seed.
# It runs the suite scripted only in the sanitized build. --long runs the suite more, and all else
# that --all omits.

unsanitized = get_option('b_sanitize') == 'none'
# With these, a sanitized build does not repeat the seeds of the release build.
other_seeds = unsanitized ? [] : ['--first', '1001']

sim_tcp_pair = executable('sim_tcp_pair', files('tcp_pair.c'),
  dependencies: proto_dep,
  c_args: march)
test('sim/tcp_pair', sim_tcp_pair, args: ['--seeds', unsanitized ? '100' : '25'] + other_seeds, suite: 'sim', timeout: 300)
if not unsanitized
  test('sim/tcp_pair_more', sim_tcp_pair, args: ['--first', '1026', '--seeds', '75'], suite: ['sim', 'full'], timeout: 300)
endif

sim_explore = executable('sim_explore', files('explore.c'), dependencies: proto_dep, c_args: march)
test('sim/explore', sim_explore, args: ['--depth', '7'], suite: ['sim', 'scripted'], timeout: 300)

if dpdk.found()
  sim_stack_pair = executable('sim_stack_pair', files('stack_pair.c'),
    include_directories: root,
    dependencies: [dpdk, proto_dep, tcp_dep],
    c_args: dpdk_args)
  seeds = unsanitized ? 40 : 8
  test('sim/stack_pair', sim_stack_pair, args: ['--seeds', seeds.to_string()] + other_seeds, suite: ['sim', 'full'], timeout: 300)
  test('sim/stack_pair_brief', sim_stack_pair, args: ['--seeds', unsanitized ? '14' : '3'] + other_seeds, suite: ['sim', 'brief'], timeout: 300)
  test('sim/stack_pair_segmentation', sim_stack_pair, args: ['--seeds', (seeds / 2).to_string(), '--segmentation'] + other_seeds, suite: 'sim', timeout: 300)
  sim_wide_paths = executable('sim_wide_paths', files('wide_paths.c'),
    include_directories: root,
    dependencies: [dpdk, proto_dep, tcp_dep],
    c_args: dpdk_args)
  test('sim/wide_paths', sim_wide_paths, suite: 'sim', timeout: 60)
  subdir('node')
endif

subdir('cluster')

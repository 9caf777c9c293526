# Whole nodes in virtual time. env.c, arena.c and disk.c stand before the archives that have functions of the same names.
sim_env = declare_dependency(dependencies: [keeper_dep, jemalloc], link_args: [
  '-Wl,--wrap=lzf_compress,--wrap=rte_eth_dev_info_get', # env.c, net.c
  '-Wl,--wrap=timeline_on_effect,--wrap=deferred_effects_free']) # interleave.c
volume_args = '-Wl,--wrap=write,--wrap=fsync,--wrap=fdatasync,--wrap=_exit,--wrap=pthread_mutex_lock' # volume.h
sim_node = executable('sim_node',
  files('arena.c', 'book.c', 'caller.c', 'client.c', 'contention.c', 'contention_clients.c',
    'disk.c', 'env.c', 'excuses.c', 'host.c', 'interleave.c', 'ledger.c', 'main.c', 'nemesis.c',
    'net.c', 'operator.c', 'pauses.c', 'restarts.c', 'shards.c', 'stock.c', 'syncs.c', 'scheduler.c',
    'volume.c', 'world.c', 'chaos/clients.c', 'chaos/copies.c', 'chaos/faults.c', 'chaos/losses.c',
    'chaos/pairs.c', 'chaos/plan.c', 'chaos/recovery.c', 'chaos/damage.c', 'chaos/files.c', 'chaos/reshard.c',
    'chaos/arbiter_scenarios.c', 'chaos/claim_scenarios.c', 'chaos/restart_scenarios.c', 'chaos/term_scenarios.c',
    'chaos/silence_scenarios.c',
    'chaos/arbiters.c', 'chaos/run.c', 'chaos/scenarios.c', 'chaos/stops.c', 'chaos/namesakes.c', 'members.c',
    'batch.c', 'chaos/known.c', 'chaos/operators.c', 'chaos/promises.c', 'chaos/serial.c', 'chaos/unserved.c'),
  link_args: volume_args,
  include_directories: root,
  dependencies: [sim_env, history_dep, cluster_dep],
  # FORTIFY refuses a longjmp() to another task's stack, and a format that skips a numbered argument.
  c_args: [dpdk_args, '-U_FORTIFY_SOURCE'])
sim_machine = sim_node.extract_objects('arena.c', 'caller.c', 'disk.c', 'env.c', 'host.c',
  'interleave.c', 'net.c', 'scheduler.c')
# Single stories of one node and its lcores, told by hand.
sim_lcores = executable('sim_lcores',
  files('lcores.c', 'lcores_atomic.c', 'lcores_batches.c', 'lcores_gather.c', 'lcores_limits.c', 'lcores_locks.c',
    'lcores_park.c', 'lcores_pipeline.c', 'lcores_primary.c', 'lcores_replica.c', 'lcores_shares.c'),
  objects: sim_machine,
  override_options: quick,
  include_directories: root,
  dependencies: sim_env,
  c_args: dpdk_args)
# One shard with sync-replication.
sim_lossless = executable('sim_lossless',
  files('lossless/address.c', 'lossless/census.c', 'lossless/faults.c', 'lossless/fences.c',
    'lossless/main.c', 'lossless/outages.c', 'lossless/recovery.c', 'lossless/rosters.c',
    'lossless/schedules.c', 'lossless/shard.c', 'lossless/steps.c', 'lossless/workload.c'),
  objects: [sim_machine, sim_node.extract_objects('book.c', 'excuses.c', 'members.c', 'volume.c')],
  link_args: [volume_args, '-Wl,--wrap=service_write_announcement'], # lossless/address.c
  include_directories: root,
  dependencies: [sim_env, history_dep],
  c_args: dpdk_args)
# scheduler.c tells AddressSanitizer of its stack switches. ThreadSanitizer has nothing to see here.
if get_option('b_sanitize') != 'thread'
  # The unserved seconds are about 4 and 45 for shards with a fault, and 0 and 3 for the others.
  # 9 % of the former wait over 70 s, for example for a machine that stays down, so the p90 needs
  # many seeds. A change of timing lets some seeds draw other faults.
  seeds = unsanitized ? ['--seeds', '90', '--bounds', '7,60,0.5,8'] : ['--seeds', '2']
  test('sim/node', sim_node, args: seeds, suite: ['sim', 'full'], priority: 2, timeout: 1800)
  test('sim/node_brief', sim_node, args: ['--seeds', unsanitized ? '4' : '1'], suite: ['sim', 'brief'], priority: 1, timeout: 300)
  test('sim/node_single', sim_node, args: ['--fault', 'single', '--first', '20', '--seeds', unsanitized ? '7' : '3'], suite: ['sim', 'full'], priority: 1, timeout: 300)
  if unsanitized
    test('sim/node_single_more', sim_node, args: ['--fault', 'single', '--first', '27', '--seeds', '8'], suite: ['sim', 'more'], timeout: 300)
  endif
  test('sim/node_single_brief', sim_node, args: ['--fault', 'single', '--first', '22', '--seeds', unsanitized ? '5' : '1'], suite: ['sim', 'brief'], priority: 1, timeout: 300)
  # This seed has a single node.
  test('sim/node_alone', sim_node, args: ['--fault', 'single', '--first', '20', '--seeds', '1'], suite: ['sim', 'brief'], timeout: 300)
  foreach fault : ['aof', 'migration', 'recall']
    test('sim/node_' + fault, sim_node, args: ['--fault', fault, '--seeds', unsanitized ? '8' : '2'], suite: 'sim', timeout: 300)
  endforeach
  test('sim/lossless', sim_lossless, args: ['--seeds', unsanitized ? '6' : '2'], suite: ['sim', 'full'], timeout: 300)
  test('sim/lossless_outages', sim_lossless, args: ['--only', 'outages', '--seeds', unsanitized ? '13' : '2'], suite: unsanitized ? ['sim', 'full'] : 'sim', timeout: 300)
  test('sim/lossless_brief', sim_lossless, args: ['--seeds', unsanitized ? '3' : '1'], suite: ['sim', 'brief'], timeout: 300)
  test('sim/lossless_address', sim_lossless, args: ['--address', '--seeds', unsanitized ? '4' : '2'], suite: ['sim', 'full'], timeout: 300)
  test('sim/lossless_address_brief', sim_lossless, args: ['--address', '--only', 'one_notice', '--files', 'rdb', '--episodes', '1', '--seeds', '1'], suite: ['sim', 'brief'], timeout: 300)
  test('sim/lossless_fences', sim_lossless, args: ['--only', 'fences', '--seeds', '2'], suite: ['sim', 'scripted'], timeout: 300)
  test('sim/lossless_fences_after_force', sim_lossless, args: ['--only', 'force_lingers', '--fences', '--seeds', '1'], suite: ['sim', 'scripted'], timeout: 300)
  # About half of the seeds make the dead link the one that counts.
  test('sim/lossless_dead_link_is_last', sim_lossless, args: ['--only', 'dead_link_is_last', '--files', 'rdb', '--seeds', unsanitized ? '12' : '1'], suite: 'sim', timeout: 300)
  foreach schedule : ['files_are_ahead', 'planned_restart', 'notice_ends_lease', 'handover_ends_lease']
    test('sim/lossless_' + schedule, sim_lossless, args: ['--only', schedule, '--files', 'rdb', '--seeds', '1'], suite: ['sim', 'scripted'], timeout: 300)
  endforeach
  test('sim/lossless_kill_in_barrier', sim_lossless, args: ['--only', 'kill_in_barrier', '--first', '4', '--seeds', '1'], suite: ['sim', 'scripted'], timeout: 300)
  test('sim/lossless_off', sim_lossless, args: ['--off', '--only', 'unheard_request', '--files', 'rdb', '--seeds', '2'], suite: ['sim', 'scripted'], timeout: 300)
  test('sim/lcores', sim_lcores, suite: ['sim', 'scripted'], timeout: 120)
endif
if unsanitized
  # Each row of a table of scenarios is a test. It runs the seeds of its file, or these.
  scenario_seeds = {'flipped_bits': 2, 'flipped_bits_sync': 2, 'old_folders': 2, 'old_folders_sync': 2,
    'old_epoch': 2, 'old_epoch_sync': 2, 'damage_awaits_replica': 2, 'only_copy_is_damaged': 2,
    'update_reaches_source': 1, 'update_reaches_heir': 1, 'source_awaits_claim': 1, 'heir_awaits_claim': 1,
    'target_lacks_replicas': 1, 'stock_sibling_wins': 1, 'namesakes_reshard': 1, 'namesakes_reshard_sync': 1,
    'heir_is_asked_at_once': 3, 'jobs_cross_on_slow_disks': 24}
  foreach table, table_seeds : {'scenarios.c': 3, 'claim_scenarios.c': 1, 'term_scenarios.c': 1, 'restart_scenarios.c': 1, 'silence_scenarios.c': 1}
    rows = run_command('sed', '-n', '/struct scenario [a-z_]*\\[] = {/,$s/^\t{"\\([a-z_]*\\)",.*/\\1/p', files('chaos' / table), check: true)
    foreach scenario : rows.stdout().split()
      test('sim/node_' + scenario, sim_node, args: ['--fault', scenario, '--seeds', scenario_seeds.get(scenario, table_seeds).to_string()], suite: ['sim', 'full'], timeout: 300)
    endforeach
  endforeach
  test('sim/node_twice', sim_node, args: ['--seeds', '2', '--first', '1000001', '--twice'], suite: ['sim', 'full'], timeout: 300)
  foreach fault : ['aof', 'migration', 'single']
    test('sim/node_twice_' + fault, sim_node, args: ['--fault', fault, '--seeds', '1', '--first', '1000001', '--twice'], suite: 'sim', timeout: 300)
  endforeach
endif

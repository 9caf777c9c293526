# Whole nodes in virtual time. env.c, arena.c and disk.c stand before the archives that have functions of the same names.
sim_env = declare_dependency(link_args: '-Wl,--wrap=lzf_compress,--wrap=rte_eth_dev_info_get', dependencies: [loop_dep, jemalloc]) # env.c, net.c
volume_args = '-Wl,--wrap=write,--wrap=fsync,--wrap=fdatasync,--wrap=_exit' # volume.h
sim_node = executable('sim_node',
  files('arena.c', 'book.c', 'caller.c', 'client.c', 'contention.c', 'contention_clients.c',
    'disk.c', 'env.c', 'host.c', 'interleave.c', 'ledger.c', 'main.c', 'moves.c', 'nemesis.c',
    'net.c', 'operator.c', 'pauses.c', 'restarts.c', 'shards.c', 'stock.c', 'syncs.c', 'scheduler.c',
    'volume.c', 'world.c'),
  link_args: volume_args,
  include_directories: root,
  dependencies: sim_env,
  c_args: dpdk_args)
sim_machine = sim_node.extract_objects('arena.c', 'caller.c', 'disk.c', 'env.c', 'host.c',
  'interleave.c', 'net.c', 'scheduler.c')
# Single stories of one node and its lcores, told by hand.
sim_lcores = executable('sim_lcores',
  files('lcores.c', 'lcores_atomic.c', 'lcores_gather.c', 'lcores_limits.c', 'lcores_locks.c',
    'lcores_park.c', 'lcores_pipeline.c', 'lcores_primary.c', 'lcores_replica.c'),
  objects: sim_machine,
  override_options: quick,
  include_directories: root,
  dependencies: sim_env,
  c_args: dpdk_args)
# One shard with sync-replication.
sim_lossless = executable('sim_lossless',
  files('lossless/census.c', 'lossless/faults.c', 'lossless/fences.c', 'lossless/legacy.c',
    'lossless/main.c', 'lossless/outages.c', 'lossless/recovery.c', 'lossless/rosters.c',
    'lossless/schedules.c', 'lossless/shard.c', 'lossless/steps.c', 'lossless/workload.c'),
  objects: [sim_machine, sim_node.extract_objects('book.c', 'volume.c')],
  link_args: volume_args,
  include_directories: root,
  dependencies: [sim_env, history_dep],
  c_args: dpdk_args)
# scheduler.c tells AddressSanitizer of its stack switches. ThreadSanitizer has nothing to see here.
if get_option('b_sanitize') != 'thread'
  seeds = unsanitized ? '15' : '3'
  test('sim/node', sim_node, args: ['--first', '20', '--seeds', seeds], suite: ['sim', 'full'], priority: 1, timeout: 300)
  test('sim/node_brief', sim_node, args: ['--first', '22', '--seeds', unsanitized ? '5' : '1'], suite: ['sim', 'brief'], priority: 1, timeout: 300)
  # This seed has a single node.
  test('sim/node_alone', sim_node, args: ['--first', '20', '--seeds', '1'], suite: ['sim', 'brief'], timeout: 300)
  foreach fault : ['aof', 'migration']
    test('sim/node_' + fault, sim_node, args: ['--fault', fault, '--seeds', unsanitized ? '8' : '2'], suite: 'sim', timeout: 300)
  endforeach
  # A restarted primary loses most slots to its successor while it loads, and then the rest to a migration's target.
  test('sim/node_slots_lost_while_loading', sim_node, args: ['--fault', 'migration', '--first', '944699615', '--seeds', '1'], suite: ['sim', 'scripted'], timeout: 300)
  # The target of a migration loses power just after its claim, and its shard needs a census.
  test('sim/node_target_needs_census', sim_node, args: ['--fault', 'migration', '--first', '74', '--seeds', '1'], suite: ['sim', 'scripted'], timeout: 300)
  test('sim/lossless', sim_lossless, args: ['--seeds', unsanitized ? '6' : '2'], suite: ['sim', 'full'], timeout: 300)
  test('sim/lossless_outages', sim_lossless, args: ['--only', 'outages', '--seeds', unsanitized ? '13' : '2'], suite: unsanitized ? ['sim', 'full'] : 'sim', timeout: 300)
  test('sim/lossless_brief', sim_lossless, args: ['--seeds', unsanitized ? '3' : '1'], suite: ['sim', 'brief'], timeout: 300)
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
  foreach schedule : ['legacy_member_is_silent', 'legacy_member_is_behind_files']
    test('sim/lossless_' + schedule, sim_lossless, args: ['--only', schedule, '--seeds', '1'], suite: 'sim', timeout: 300)
  endforeach
  test('sim/node_twice', sim_node, args: ['--seeds', '2', '--first', '1000001', '--twice'], suite: ['sim', 'full'], timeout: 300)
  foreach fault : ['aof', 'migration']
    test('sim/node_twice_' + fault, sim_node, args: ['--fault', fault, '--seeds', '1', '--first', '1000001', '--twice'], suite: 'sim', timeout: 300)
  endforeach
endif

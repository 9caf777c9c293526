# Whole clusters in virtual time. The library is the world; tests/scenario plays its stories on it too.
sim_cluster_lib = static_library('sim_cluster',
  files('book.c', 'check.c', 'check_agreement.c', 'check_bids.c', 'check_chains.c', 'check_disk.c', 'check_epochs.c',
    'check_failure.c', 'check_links.c', 'check_quick.c', 'check_replies.c', 'check_restarts.c', 'check_slots.c', 'check_votes.c', 'check_wins.c', 'disk.c', 'exemption.c', 'history.c', 'host.c', 'keeper.c', 'nemesis.c', 'net.c',
    'operator.c', 'repl.c', 'say.c', 'setup.c', 'stranger.c', 'world.c',
    '../../../app/data/stream/dataset.c'),
  include_directories: root, dependencies: cluster_dep, c_args: march)
sim_cluster_dep = declare_dependency(link_with: sim_cluster_lib, include_directories: root, dependencies: cluster_dep)

sim_cluster = executable('sim_cluster', files('main.c', 'outage.c', 'placement.c', 'trials.c'), dependencies: sim_cluster_dep, c_args: march)
seeds = unsanitized ? '200' : '40'
test('sim/cluster', sim_cluster, args: ['--seeds', seeds] + other_seeds, suite: ['sim', 'full'], priority: 1, timeout: 300)
test('sim/cluster_defaults', sim_cluster, args: ['--defaults', '--seeds', unsanitized ? '125' : '50'] + other_seeds, suite: ['sim', 'full'], priority: 1, timeout: 300)
test('sim/cluster_brief', sim_cluster, args: ['--defaults', '--seeds', unsanitized ? '60' : '10'] + other_seeds, suite: ['sim', 'brief'], timeout: 300)
test('sim/cluster_quick', sim_cluster, args: ['--quick', '--seeds', unsanitized ? '20' : '4'] + other_seeds, suite: 'sim', timeout: 300)
test('sim/cluster_outage', sim_cluster, args: ['--seeds', unsanitized ? '3' : '1', '--nodes', '60', '--kill-third'] + other_seeds, suite: 'sim', timeout: 300)
test('sim/cluster_failback', sim_cluster, args: ['--failback', '--seeds', unsanitized ? '2' : '1'], suite: 'sim', timeout: 300)
foreach kind : ['crash', 'zone']
  test('sim/cluster_outage_' + kind, sim_cluster, args: ['--seeds', '1', '--nodes', '24', '--outage', kind, '--shard-timeout', '100'], suite: 'sim', timeout: 300)
endforeach
if unsanitized
  test('sim/cluster_defaults_more', sim_cluster, args: ['--defaults', '--first', '126', '--seeds', '125'], suite: ['sim', 'more'], timeout: 300)
  test('sim/cluster_meet', sim_cluster, args: ['--seeds', '1', '--nodes', '102', '--meet', '--outage', 'crash'], suite: 'sim', timeout: 300)
  test('sim/cluster_twice', sim_cluster, args: ['--seeds', '10', '--first', '1000001', '--twice'], suite: 'sim', timeout: 300)
else
  test('sim/cluster_outage_more', sim_cluster, args: ['--first', '1002', '--seeds', '2', '--nodes', '60', '--kill-third'], suite: ['sim', 'full'], timeout: 300)
endif

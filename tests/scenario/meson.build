# Cluster stories: commands and the trace below each. One test per file.
scenario = executable('scenario', files('scenario.c', 'story.c'), dependencies: sim_cluster_dep, c_args: march)
foreach name : [
  'address', 'collision', 'failover', 'failure', 'fast', 'fast_again', 'forget', 'half_heard', 'handover', 'handover_alone',
  'handover_expired', 'handover_former_shard', 'handover_later_term', 'handover_predecessor', 'handover_rival',
  'handover_late_predecessor', 'handover_lost_predecessor', 'handover_own_file', 'handover_unseen_win',
  'handover_restored', 'handover_unused_term', 'handover_awaits_winner', 'handover_deposed_rival',
  'handover_abandoned', 'handover_importing', 'handover_restarted', 'handover_stale_file', 'manual',
  'manual_timeout', 'many_fail', 'meet', 'migration', 'minority', 'old_data', 'partition', 'rank',
  'refusals', 'replicate', 'role_on_disk', 'slot_conflict', 'stands_still', 'stopped', 'update', 'vote_crash', 'vote_on_disk',
  'votes_twice',
  'claim_contested', 'second_crash', 'slow_voters', 'returns_unheard', 'returns_alone',
  'returns_during_save', 'best_without_voters', 'crash_together', 'manual_split',
  'later_winner_pauses', 'diverged_sibling', 'handover_slow_best',
  'cut_off', 'deaf', 'lost_with_sibling', 'silence_outdated', 'silence_renewed',
  'second_winner', 'renewal_late_answer',
  'keeper_finishes_stream',
  'claim_before_fail', 'claim_on_new_link', 'fail_outdated', 'confirm_on_new_link',
  'deaf_long_timeout', 'silence_after_restart', 'meet_late_link', 'stock_siblings', 'stock_winner',
  'collision_replaced', 'collision_failed_source', 'collision_restarted_source',
  'vote_retracted_epoch', 'handover_late_voters', 'demoted_slow_disk', 'slot_leaves_during_save',
  'successor_omits_slot', 'missed_move', 'missed_move_later_epoch', 'missed_move_by_witness',
  'takeover_zone_returns', 'takeover_after_failed_election', 'winner_cut_during_save', 'handover_stops_one_shard',
  'handover_primary_lost', 'handover_new_addresses', 'lost_winner', 'winner_reboots',
  'absent_replica', 'absent_with_more', 'absent_returns', 'absent_sibling', 'absent_cache',
  'load_alone', 'load_beside_replica',  'orderly_stop', 'orderly_stop_undecided', 'orderly_stop_loading',
  'orderly_stop_winner_reboots', 'last_beats', 'last_beats_behind', 'last_beats_no_handover',
]
  test('scenario/' + name, scenario, args: files(name + '.txt'), suite: 'scenario', timeout: 60)
endforeach

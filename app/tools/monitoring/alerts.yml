# Prometheus alert rules for the job "pollis", which scrapes Redis's exporter.
# operate/troubleshooting.md in the manual sets them up, and reference/info.md has the fields.
groups:
  # Events, and what a node cannot report itself.
  - name: pollis
    rules:
      - alert: PollisDown
        expr: redis_up{job="pollis"} == 0 or up{job="pollis"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            The node or its exporter does not answer. Read journalctl -u pollis. If the exporter has
            a script, it may be waiting for a shard that has stopped, so also run pollis-status.

      - alert: PollisRestarts
        expr: resets(redis_uptime_in_seconds{job="pollis"}[15m]) >= 3
        labels: {severity: warning}
        annotations:
          summary: The node keeps restarting. Read journalctl -u pollis.

      # It lasts for 15 minutes. Its value is the failover's duration in ms.
      - alert: PollisFailover
        expr: >
          label_replace({__name__=~"redis_cluster_failover_ms_.+", job="pollis"},
          "cause", "$1", "__name__", "redis_cluster_failover_ms_(.+)")
          and label_replace({__name__=~"redis_cluster_failover_time_.+", job="pollis",
          __name__!~".+_(manual|forced|takeover|failback|shutdown_handover)"},
          "cause", "$1", "__name__", "redis_cluster_failover_time_(.+)") > time() - 900
        labels: {severity: warning}
        annotations:
          summary: >-
            The node has replaced its primary in {{ $value }} ms, and nobody had asked for that
            ({{ $labels.cause }}). Read the former primary's log, and run pollis-status.

  - name: pollis-risks
    rules:
      # begin risks: written by tests/lab/risk_table.py
      - alert: PollisPortDown
        expr: redis_cluster_risk_port_down{job="pollis"} == 1
        for: 1m
        labels: {severity: critical, risk: port_down}
        annotations:
          summary: >-
            A node's network port is down. Check the cable, the switch and the host's kernel log.

      - alert: PollisThreadHangs
        expr: redis_cluster_risk_thread_hangs{job="pollis"} == 1
        labels: {severity: critical, risk: thread_hangs}
        annotations:
          summary: >-
            A node waits for a disk or a thread that hangs. Repair the disk, or read the kernel's
            log. If the node is a primary, a replica takes over after the usual timeout.

      - alert: PollisDiskFailing
        expr: redis_cluster_risk_disk_failing{job="pollis"} == 1
        labels: {severity: critical, risk: disk_failing}
        annotations:
          summary: >-
            A node cannot write its files. Free space in its dir, or fix the disk. Then repeat a
            failed BGSAVE or BGREWRITEAOF.

      - alert: PollisMemoryFull
        expr: redis_cluster_risk_memory_full{job="pollis"} == 1
        for: 1m
        labels: {severity: critical, risk: memory_full}
        annotations:
          summary: >-
            A primary answers writes with -OOM. Raise the limit with CONFIG SET maxmemory or a
            restart with EAL's -m, choose a maxmemory-policy that finds keys to evict, or delete
            keys.

      - alert: PollisLoading
        expr: redis_cluster_risk_loading{job="pollis"} == 1
        for: 1m
        labels: {severity: critical, risk: loading}
        annotations:
          summary: >-
            A primary is loading its files. Wait. INFO persistence shows the progress.

      - alert: PollisWritesPaused
        expr: redis_cluster_risk_writes_paused{job="pollis"} == 1
        for: 1m
        labels: {severity: critical, risk: writes_paused}
        annotations:
          summary: >-
            A primary holds writes because of CLIENT PAUSE, FAILOVER or SHUTDOWN. Unless that is
            intended, run CLIENT UNPAUSE, FAILOVER ABORT or SHUTDOWN ABORT on it.

      - alert: PollisTooFewReplicas
        expr: redis_cluster_risk_too_few_replicas{job="pollis"} == 1
        for: 1m
        labels: {severity: critical, risk: too_few_replicas}
        annotations:
          summary: >-
            A primary refuses writes because of min-replicas-to-write. Restore its replicas, or
            lower the number with CONFIG SET min-replicas-to-write.

      - alert: PollisSlotsUnassigned
        expr: redis_cluster_risk_slots_unassigned{job="pollis"} == 1
        for: 1m
        labels: {severity: critical, risk: slots_unassigned}
        annotations:
          summary: >-
            Slots have no owner. Run pollis-cluster create for a new cluster, or else redis-cli
            --cluster fix.

      - alert: PollisKeysHidden
        expr: redis_cluster_risk_keys_hidden{job="pollis"} == 1
        for: 1m
        labels: {severity: critical, risk: keys_hidden}
        annotations:
          summary: >-
            A primary has keys in slots of another shard, where clients do not find them. On this
            node, MIGRATE each slot's keys to its owner, or delete outdated ones with CLUSTER
            FLUSHSLOT. Then run CLUSTER SETSLOT STABLE. Avoid redis-cli --cluster fix, which can
            take the slot from its owner, and lose the keys there.

      - alert: PollisMajorityLost
        expr: redis_cluster_risk_majority_lost{job="pollis"} == 1
        for: 1m
        labels: {severity: critical, risk: majority_lost}
        annotations:
          summary: >-
            A node reaches no majority of the primaries. Start them, or repair the network. If they
            are lost, run CLUSTER FAILOVER TAKEOVER on one replica of each, which can lose writes.
            Then keep the old primaries stopped until they can reach the new ones.

      - alert: PollisFailoverBlocked
        expr: redis_cluster_risk_failover_blocked{job="pollis"} == 1
        for: 1m
        labels: {severity: critical, risk: failover_blocked}
        annotations:
          summary: >-
            A replica may not replace its failed primary. Start the primary. If it is lost, check
            DBSIZE on the replica, and run CLUSTER FAILOVER FORCE there, which gives up the writes
            that it lacks.

      - alert: PollisHandoverWaits
        expr: redis_cluster_risk_handover_waits{job="pollis"} == 1
        labels: {severity: critical, risk: handover_waits}
        annotations:
          summary: >-
            A restarted primary waits for a replica that may have newer data. Start that replica, or
            repair its links. If that is impossible, run the command that the detail names. For a
            restore, run CONFIG SET cluster-restart-handover no on the primary.

      - alert: PollisCensusNeeded
        expr: redis_cluster_risk_census_needed{job="pollis"} == 1
        labels: {severity: critical, risk: census_needed}
        annotations:
          summary: >-
            All members of a shard run, but none can prove that it has every write. Run CONFIG SET
            sync-census yes on each, so that the best copy goes on. Writes that no member has are
            lost. Set it back to no afterwards.

      - alert: PollisTakeoverNeeded
        expr: redis_cluster_risk_takeover_needed{job="pollis"} == 1
        labels: {severity: critical, risk: takeover_needed}
        annotations:
          summary: >-
            No member of a shard can take over by itself. Run CLUSTER FAILOVER TAKEOVER on the node
            with the greatest sync_epoch, and among equals the greatest master_repl_offset. Check
            its INFO keyspace first: writes that it lacks are lost.

      - alert: PollisShardStopped
        expr: redis_cluster_risk_shard_stopped{job="pollis"} == 1
        for: 1m
        labels: {severity: critical, risk: shard_stopped}
        annotations:
          summary: >-
            A shard refuses writes. If census_needed, takeover_needed or replica_outside is reported
            too, follow that. Otherwise start the members that do not answer, add a replica, or
            lower min-sync-replicas from 2 to 1. If they are lost, see "When a shard stops" in
            durability.md.

      - alert: PollisClusterDown
        expr: redis_cluster_risk_cluster_down{job="pollis"} == 1
        for: 1m
        labels: {severity: critical, risk: cluster_down}
        annotations:
          summary: >-
            A node reports cluster_state:fail. Resolve the other risks, start the primaries that are
            down, or check the links between the bus ports. A new node of a replica set logs what it
            waits for, such as CLUSTER INIT.

      - alert: PollisServiceAddressConflict
        expr: redis_cluster_risk_service_address_conflict{job="pollis"} == 1
        labels: {severity: critical, risk: service_address_conflict}
        annotations:
          summary: >-
            Another host uses the service address. Take the address from that host, or give each
            member a free one with CONFIG SET service-address and CONFIG REWRITE. The report ends
            within a minute.

      - alert: PollisReplicaDisconnected
        expr: redis_cluster_risk_replica_behind{job="pollis"} == 1
        for: 5m
        labels: {severity: warning, risk: replica_behind}
        annotations:
          summary: >-
            A replica is not up to date. Remove the cause that master_link_error names in its INFO,
            such as a wrong masterauth. If there is none, wait for its sync.

      - alert: PollisReplicaLacksState
        expr: redis_cluster_risk_replica_lacks_state{job="pollis"} == 1
        for: 15m
        labels: {severity: warning, risk: replica_lacks_state}
        annotations:
          summary: >-
            A replica cannot store the XNACK and IDMP state of streams. Replace it with Pollis or
            Redis 8.8, or keep it from taking over. After a failover to it, a repeated XADD adds its
            entry again.

      - alert: PollisReplicaPaused
        expr: redis_cluster_risk_replica_paused{job="pollis"} == 1
        for: 1m
        labels: {severity: warning, risk: replica_paused}
        annotations:
          summary: >-
            A replica is paused, and would hold writes after a failover. Unless that is intended,
            run CLIENT UNPAUSE on it.

      - alert: PollisOwnLoginRefused
        expr: redis_cluster_risk_own_login_refused{job="pollis"} == 1
        for: 5m
        labels: {severity: warning, risk: own_login_refused}
        annotations:
          summary: >-
            A node's own users refuse its masteruser and masterauth, so a failover can end
            replication. Set masterauth and masteruser on all nodes of the shard, also on the
            primary, to a login that each of them accepts, and that may run PSYNC.

      - alert: PollisNoReplica
        expr: redis_cluster_risk_no_replica{job="pollis"} == 1
        for: 15m
        labels: {severity: warning, risk: no_replica}
        annotations:
          summary: >-
            A shard has no replica that is ready to take over. Restore its replica, or add one with
            CLUSTER REPLICATE. One with cluster-replica-no-failover does not count. In a replica
            set, only start the other nodes, which join by themselves.

      - alert: PollisShardLacksMember
        expr: redis_cluster_risk_member_missing{job="pollis"} == 1
        for: 5m
        labels: {severity: warning, risk: member_missing}
        annotations:
          summary: >-
            A shard with sync-replication lacks a member. Start or replace it before you stop
            another.

      - alert: PollisShardLacksMember
        expr: redis_cluster_risk_no_arbiter{job="pollis"} == 1
        for: 5m
        labels: {severity: warning, risk: no_arbiter}
        annotations:
          summary: >-
            A shard with sync-replication has two members and no arbiter, so any failure stops it.
            Add a second replica. Or run CONFIG SET min-sync-replicas 0 on both, if another shard
            has a Pollis node that can be the arbiter.

      - alert: PollisArbiterNotApart
        expr: redis_cluster_risk_arbiter_not_apart{job="pollis"} == 1
        for: 15m
        labels: {severity: warning, risk: arbiter_not_apart}
        annotations:
          summary: >-
            A shard's arbiter shares a machine or zone with a member. Run a Pollis node of another
            shard on a third machine, or in a third zone if the members are in two. The primary then
            chooses that one.

      - alert: PollisReplicaOutside
        expr: redis_cluster_risk_replica_outside{job="pollis"} == 1
        for: 1m
        labels: {severity: warning, risk: replica_outside}
        annotations:
          summary: >-
            A replica lacks the sync-replication of its shard, and could take over without its
            writes. On that replica, run CONFIG SET sync-replication yes or CONFIG SET
            cluster-replica-no-failover yes.

      - alert: PollisSyncSwitchWaits
        expr: redis_cluster_risk_sync_switch_waits{job="pollis"} == 1
        for: 5m
        labels: {severity: warning, risk: sync_switch_waits}
        annotations:
          summary: >-
            A change of sync-replication is not in force, which can prevent a failover. Run CONFIG
            SET sync-replication with the same value on all nodes of the shard. Start those that are
            down, or remove them with CLUSTER FORGET.

      - alert: PollisServiceAddressDiffers
        expr: redis_cluster_risk_service_address_differs{job="pollis"} == 1
        for: 5m
        labels: {severity: warning, risk: service_address_differs}
        annotations:
          summary: >-
            The members differ about the service address, so no change of it takes effect. Give each
            the same service-address, port and tls-port, and upgrade those that run 0.5.0.

      - alert: PollisFewPrimaries
        expr: redis_cluster_risk_few_primaries{job="pollis"} == 1
        for: 15m
        labels: {severity: warning, risk: few_primaries}
        annotations:
          summary: >-
            Too few primaries can vote in a failover. Use at least three shards, or
            sync-replication.

      - alert: PollisZoneRisk
        expr: redis_cluster_risk_zone_quorum{job="pollis"} == 1
        for: 15m
        labels: {severity: warning, risk: zone_quorum}
        annotations:
          summary: >-
            The loss of one zone would leave no majority of the primaries. Spread the primaries over
            three zones with CLUSTER FAILOVER, or set cluster-failback.

      - alert: PollisZoneRisk
        expr: redis_cluster_risk_shard_needs_zone{job="pollis"} == 1
        for: 15m
        labels: {severity: warning, risk: shard_needs_zone}
        annotations:
          summary: >-
            The loss of one zone would stop a shard. Move a replica to another zone, or in a
            cluster, add one there.

      - alert: PollisKeeperMissing
        expr: redis_cluster_risk_keeper_missing{job="pollis"} == 1
        for: 5m
        labels: {severity: warning, risk: keeper_missing}
        annotations:
          summary: >-
            A node lacks a keeper, so a crash can cost cluster-node-timeout. Its log has the reason.
            Restart the node.

      - alert: PollisServiceAddressUnusable
        expr: redis_cluster_risk_service_address_unusable{job="pollis"} == 1
        for: 1m
        labels: {severity: warning, risk: service_address_unusable}
        annotations:
          summary: >-
            A machine is not fit for the service address. The node's log names the missing right,
            sysctl or port. It tries again each second.

      - alert: PollisFailoversRepeat
        expr: redis_cluster_risk_failovers_repeat{job="pollis"} == 1
        labels: {severity: warning, risk: failovers_repeat}
        annotations:
          summary: >-
            A shard keeps changing its primary. Look in its nodes' logs for crashes, OOM kills and
            stalls, and remove their cause. The report ends by itself.

      - alert: PollisSlotsOpen
        expr: redis_cluster_risk_slots_open{job="pollis"} == 1
        for: 60m
        labels: {severity: warning, risk: slots_open}
        annotations:
          summary: >-
            Slots are open for a move by MIGRATE. Wait if a reshard is running, and run redis-cli
            --cluster fix if one was interrupted. After a start from old files, follow the remedy of
            keys_hidden instead.

      - alert: PollisMigrationWaits
        expr: redis_cluster_risk_migration_waits{job="pollis"} == 1
        for: 1m
        labels: {severity: warning, risk: migration_waits}
        annotations:
          summary: >-
            An atomic slot migration waits, and may hold the writes to its slots. CLUSTER
            GETSLOTMIGRATIONS or CLUSTER MIGRATION STATUS ALL says for which node and why. Restore
            that node, or remove it with CLUSTER FORGET if it is gone for good.

      - alert: PollisFilesKept
        expr: redis_cluster_risk_files_kept{job="pollis"} == 1
        for: 15m
        labels: {severity: warning, risk: files_kept}
        annotations:
          summary: >-
            A node has set a file aside, which may have the last copy of some keys. Count the
            missing keys with pollis-backup recover --dry-run NODE FILE, and add them as
            durability.md describes. Then move the file out of dir.

      - alert: PollisNodesIgnored
        expr: redis_cluster_risk_nodes_ignored{job="pollis"} == 1
        for: 5m
        labels: {severity: warning, risk: nodes_ignored}
        annotations:
          summary: >-
            A node ignores members beyond cluster-nodes-max. Restart it with a greater value, or
            remove nodes with CLUSTER FORGET.

      - alert: PollisBusRefusals
        expr: redis_cluster_risk_bus_refusals{job="pollis"} == 1
        for: 5m
        labels: {severity: warning, risk: bus_refusals}
        annotations:
          summary: >-
            A node is refused on the cluster bus. If it is your node and belongs to this cluster,
            run the CLUSTER MEET that the report names. In a replica set, give it the set's password
            and replica-set line instead. If it is a stranger, stop it, or block its address.

      - alert: PollisManyClients
        expr: redis_cluster_risk_many_clients{job="pollis"} == 1
        for: 5m
        labels: {severity: warning, risk: many_clients}
        annotations:
          summary: >-
            A node is close to maxclients. Close unused connections with CLIENT KILL, or restart it
            with a greater maxclients.

      - alert: PollisMemoryLow
        expr: redis_cluster_risk_memory_low{job="pollis"} == 1
        for: 10m
        labels: {severity: warning, risk: memory_low}
        annotations:
          summary: >-
            The memory is nearly full. Give the node more memory, let it evict keys, or in a
            cluster, add a shard.

      - alert: PollisCertificateExpires
        expr: redis_cluster_risk_certificate_expires{job="pollis"} == 1
        labels: {severity: warning, risk: certificate_expires}
        annotations:
          summary: >-
            A certificate expires within 14 days. Renew it, and load the new files with CONFIG SET.

      - alert: PollisSlowFailover
        expr: redis_cluster_risk_slow_failover{job="pollis"} == 1
        for: 15m
        labels: {severity: info, risk: slow_failover}
        annotations:
          summary: >-
            A setting makes the failover after a crash wait for cluster-node-timeout. Run CONFIG SET
            cluster-quick-election yes, or restart the node without keeper-timeout 0.

      - alert: PollisMembersWithoutKey
        expr: redis_cluster_risk_members_without_key{job="pollis"} == 1
        for: 60m
        labels: {severity: info, risk: members_without_key}
        annotations:
          summary: >-
            Some members do not prove a key on every link, so the password does not protect the
            cluster bus. Replace or upgrade the members that run Redis, Valkey or Pollis 0.5.0, and
            let only cluster nodes reach the bus ports until then. Remove dead ones with CLUSTER
            FORGET.

      # end risks

  - name: pollis-trends
    rules:
      - alert: PollisReplicaTooSlow
        expr: >
          delta(redis_cluster_trend_slow_replicas{job="pollis"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: A replica fell behind. Raise repl-backlog-size or client-output-buffer-limit.

      - alert: PollisOverloaded
        expr: >
          rate(redis_cluster_trend_busy_cycles{job="pollis"}[5m])
          > 9 * rate(redis_cluster_trend_idle_cycles{job="pollis"}[5m])
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The data lcores are more than 90 % busy. Add data lcores or shards.

      - alert: PollisStalls
        expr: >
          rate(redis_cluster_trend_stalls{job="pollis"}[5m]) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Requests often wait for more than 1 ms. Run COMMANDLOG GET 10 stall.

      - alert: PollisCoresShared
        expr: >
          rate(redis_cluster_trend_turns_interrupted{job="pollis"}[5m]) > 1 or
          rate(redis_cluster_trend_control_stalls{job="pollis"}[5m]) > 0.1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Other threads interrupt the lcores. Give each lcore a dedicated core.

      - alert: PollisDropsPackets
        expr: >
          rate(redis_cluster_trend_drops{job="pollis"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The node drops packets. Read no_mbuf, drop_ring_full, drop_port_full and drop_tx_full
            in INFO dpdk, and look them up in the manual.

      - alert: PollisNetworkLoses
        expr: >
          rate(redis_cluster_trend_retransmits{job="pollis"}[5m])
          > 0.001 * rate(redis_cluster_trend_tx_packets{job="pollis"}[5m]) or
          delta(redis_cluster_pfail{job="pollis"}[30m]) > 3
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Segments are retransmitted, or peers time out. Look for packet loss in the network.

      - alert: PollisAddressConflict
        expr: >
          delta(redis_cluster_trend_arp_conflicts{job="pollis"}[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: Another machine uses the node's address. Find it, or change ip.

  # For Redis and Valkey, which name no risks.
  - name: pollis-other-servers
    rules:
      # This also fires beside PollisShardStopped.
      - alert: PollisClusterDown
        expr: >
          redis_cluster_state{job="pollis"} == 0
          unless on(job, instance) redis_cluster_risk_cluster_down == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The node reports cluster_state:fail. Its log has the reason.

      - alert: PollisReplicaDisconnected
        expr: >
          redis_master_link_up{job="pollis"} == 0
          unless on(job, instance) redis_cluster_risks_critical
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The replica has no link to its primary. Read its log and its INFO replication.

      - alert: PollisDiskFailing
        expr: >
          (redis_aof_last_write_status{job="pollis"} == 0 or
          redis_aof_last_bgrewrite_status{job="pollis"} == 0 or
          redis_rdb_last_bgsave_status{job="pollis"} == 0)
          unless on(job, instance) redis_cluster_risks_critical
        labels: {severity: critical}
        annotations:
          summary: The node cannot write its files. Free space in dir, or fix the disk.

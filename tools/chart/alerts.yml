# Alerts for Prometheus. Add this file to `rule_files`, and scrape each cluster in a job of its own whose name starts with
# "yakt"; docs/without-init.md#set-up-alerts shows how.
# The commands in the descriptions ask the nodes that $YAKT_SERVER names.
groups:
  - name: yakt
    rules:
      - alert: YaktWritesStopped
        expr: max by (job) (yakt_ready) == 0 or max by (job) (up{job=~"yakt.*"}) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: no node commits writes (quorum loss)."
          description: >-
            There is no active controller, or too few voters are running. `yakt explain write` says what is missing.
            Start the nodes that are down. If it says that a write would commit, Prometheus cannot scrape the nodes:
            check the errors of its targets.

      - alert: YaktNoFurtherLoss
        expr: |
          max by (job) (yakt_quorum_tolerates) == 0
            and max by (job) (yakt_ready) == 1
            and max by (job) (yakt_quorum_voters) > 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: if one more voter is lost, writes stop."
          description: >-
            Do not stop or restart any node that is still running. `yakt health` lists each unhealthy voter, and what to
            do about it.

      - alert: YaktVoterLost
        expr: yakt_quorum_voter_last_fetch_seconds > 10
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: voter {{ $labels.voter }} is not fetching from the active controller."
          description: >-
            `yakt health` says why, and `yakt quorum show` how many more voters may be lost (tolerates=). On the voter's
            machine, `journalctl -u yakt -n 50` shows what it logged last; for a Kafka controller, see controller.log.

      - alert: YaktNeedsAttention
        expr: yakt_health_reasons > 0 and yakt_ready == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: node {{ $labels.instance }} is serving, but reports a health problem."
          description: >-
            For example, a voter's disk hangs, or a configuration is unsafe.
            `yakt health --server HOST:PORT`, with the address of this node, says what it is and what to do.

      - alert: YaktNodeRunsTwice
        expr: max by (job) (yakt_health_codes{code="duplicate_directory"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: two processes run as one node, with one directory id."
          description: >-
            A machine or a data directory was copied, and an election can lose acknowledged writes. `yakt health` gives the
            address of each process. Stop the copy, and move its data directory away.

      - alert: YaktOtherLineage
        expr: max by (job) (yakt_health_codes{code="other_lineage"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: nodes of two lineages are running (possible split brain)."
          description: >-
            An old node has returned after a restore or a recovery, or a restored one reaches this cluster. Clients of the
            wrong side see stale data. `yakt health` names the nodes. Stop those of the lineage that you do not want.
            That deletes the brokers' partitions that only this lineage knows.

      - alert: YaktBrokerOtherLineage
        expr: max by (job, broker) (yakt_foreign_broker) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: broker {{ $labels.broker }} is refused: it has metadata that this cluster never committed."
          description: >-
            If the nodes run on empty, old or wrong disks, stop all nodes, and move the data directory aside on each node that
            does not have its real one. Then bring the real disks back, or restore from the most recent metadata log of a refused
            broker. Emptying the broker, or moving its metadata log away, deletes partitions. `yakt health` has the details.

      - alert: YaktVoterFileUnsafe
        expr: max by (job, voter) (yakt_quorum_voter_file_unsafe) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: the configuration file of node {{ $labels.voter }} names too few voters."
          description: >-
            With an empty disk, the node could bootstrap a second cluster. `yakt health` on its machine names the file, and the
            command that fixes it: yakt example-config --update FILE --voters ID@HOST:PORT. With the chart, set replicas with helm.

      - alert: YaktNodeDown
        expr: up{job=~"yakt.*"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: node {{ $labels.instance }} is down or cannot be scraped."
          description: >-
            On its machine, `systemctl status yakt` shows whether it is running, and `sudo journalctl -t yakt -n 50` shows
            why it exited. `sudo systemctl start yakt` starts it again. If it is running, check the address, TLS and login of this job.

      - alert: YaktNodeCutOff
        expr: yakt_ready == 0 and on (job) max by (job) (yakt_ready) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: node {{ $labels.instance }} cannot reach the active controller."
          description: >-
            The cluster commits writes, but not those that are sent to this node. `yakt explain write --server HOST:PORT`,
            with the address of this node, says what it lacks.

      - alert: YaktFollowerCutOff
        expr: yakt_follow_last_fetch_seconds > 30
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} has not heard from Kafka's active controller for {{ $value | humanizeDuration }}."
          description: >-
            Kafka's controllers have no leader, or this follower cannot reach it. Its other metrics are out of date.
            `yakt health --server HOST:PORT`, with the address of this follower, says why.

      - alert: YaktNodeRestarts
        expr: changes(process_start_time_seconds{job=~"yakt.*"}[15m]) > 2
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: node {{ $labels.instance }} keeps restarting."
          description: "On its machine, `journalctl -u yakt -n 100` shows why it exits."

      - alert: YaktLeaderChanges
        expr: max by (job) (increase(yakt_quorum_elections_total[15m])) > 4
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: the active controller changes frequently."
          description: >-
            The leader's machine, disk or network stalls for longer than `fetch_timeout_ms`. `journalctl -u yakt -g because=` says
            why. Move other workloads off these machines, or raise `fetch_timeout_ms` and `election_timeout_ms` on all nodes.

      # After a repair at startup, the counter is above zero from its first sample on, which `increase` does not see.
      - alert: YaktDiskDamage
        expr: >-
          increase(yakt_storage_repairs_total[1h]) > 0
          or (yakt_storage_repairs_total > 0 and on (job, instance) time() - process_start_time_seconds < 3600)
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: node {{ $labels.instance }} has repaired damaged files, so check its disk."
          description: >-
            On its machine, `journalctl -u yakt -g damage` names the files. Check the kernel log for disk errors, and look
            for a cleanup job that deletes *.log. Replace the disk if this recurs.

      - alert: YaktDiskNearlyFull
        expr: yakt_disk_free_bytes / yakt_disk_size_bytes < 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: the disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} left."
          description: >-
            A node stops when its disk is full. On its machine, `du -xsh /var/lib/yakt` shows what the node uses. Free the
            space that others use, or make the file system larger; in the data directory, delete only the files that
            docs/operations.md#the-data-directory lists. If a broker
            shares the volume, see docs/full-disks.md.

      - alert: YaktSlowSyncs
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(yakt_fsync_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: the disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} for an fsync (p99)."
          description: >-
            Every write waits for an fsync. On its machine, `iostat -x 5` shows how busy the disk is. If this node is the
            active controller, `yakt quorum transfer` moves the leadership to another node.

      - alert: YaktOverloaded
        expr: quantile_over_time(0.5, yakt_waiting_seconds{work!="background"}[2m]) > 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: at node {{ $labels.instance }}, {{ $labels.work }} wait for {{ $value | humanizeDuration }}."
          description: >-
            The node is overloaded. `yakt health` shows how much work is queued, and yakt_requests_total which commands cause it.
            Give the node a dedicated CPU core, and send lists and watches to the other nodes.

      - alert: YaktDecisionsFail
        expr: increase(yakt_decisions_failed_total[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: node {{ $labels.instance }} hit an internal error in the controller."
          description: >-
            This is a bug in YAKt. The node keeps doing all its other work. `yakt health` says what failed, and the
            node's log has the details to report.

      - alert: YaktOpenFiles
        expr: process_open_fds{job=~"yakt.*"} / process_max_fds > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: node {{ $labels.instance }} is close to its open-file limit."
          description: >-
            At the limit, the node accepts no more clients. On its machine, `ss -tn state established` shows who is connected; raise
            LimitNOFILE= in the systemd unit.

      - alert: YaktCertificateExpires
        expr: yakt_certificate_expires_timestamp_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: the certificate of node {{ $labels.instance }}, or a CA certificate in its chain, expires within two weeks."
          description: >-
            Rotate it: once it expires, nothing can connect to this node. `yakt health --server HOST:PORT`, with the address of
            this node, names the file to replace. A node loads new files by itself, but a broker must be restarted to use its own.

      - alert: YaktBrokerCertificateExpires
        expr: min by (job, broker) (yakt_broker_certificate_expires_timestamp_seconds)
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: the certificate chain of broker {{ $labels.broker }} ends at {{ $value | humanizeTimestamp }}."
          description: >-
            After that, the broker cannot connect again, and its partitions go offline. Renew the certificate, install it, and
            restart the brokers one at a time. `yakt health` says how.

      - alert: YaktPartitionsLeaderless
        expr: max by (job) (yakt_partitions_leaderless) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} partitions are offline (they have no leader)."
          description: >-
            Clients cannot produce to them or consume from them. `yakt partition list leaderless=true` lists them, and
            `yakt explain TOPIC:PARTITION` says which broker would help.

      # After a power failure, the elections can come before a node's first sample, which `increase` does not see.
      - alert: YaktUncleanElection
        expr: >-
          max by (job) (
            increase(yakt_unclean_leader_elections_total[15m]) > 0
            or (yakt_unclean_leader_elections_total > 0 and on (job, instance) time() - process_start_time_seconds < 900)
          )
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: an unclean leader election may have lost acknowledged records."
          description: >-
            On a node's machine, `journalctl -u yakt -g 'unclean leader'` names partitions, and
            `yakt history TOPIC:PARTITION` shows what led to the election. Tell the owners of those topics.

      - alert: YaktPartitionsBelowMinIsr
        expr: max by (job) (yakt_partitions_below_min_isr) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} partitions are under min ISR, and reject writes with acks=all."
          description: >-
            They have fewer in-sync replicas than min.insync.replicas. `yakt partition list below-min-isr=true` lists them.
            Do not stop any broker. Start those that `yakt broker list fenced=true` shows. If there are none,
            `yakt explain TOPIC:PARTITION` says why a replica is out of sync.

      - alert: YaktPartitionsUnderReplicated
        expr: max by (job) (yakt_partitions_under_replicated) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} partitions are under-replicated."
          description: >-
            `yakt partition list under-replicated=true` lists them. Most often a broker is down or slow:
            `yakt broker list counts=true` shows the brokers with out_of_sync=. For other causes, such as a broker that
            was unregistered, `yakt explain TOPIC:PARTITION` says what helps.

      - alert: YaktBrokerDegraded
        expr: max by (job, broker, sign) (yakt_broker_signs) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: broker {{ $labels.broker }} sends heartbeats, but is {{ $labels.sign }}."
          description: >-
            Its partitions may take no writes. Run `yakt explain broker/ID` before you demote it: if it still serves, a
            demotion loses records with acks=1.

      - alert: YaktBrokersFenced
        expr: max by (job) (yakt_brokers{state="fenced"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} brokers are fenced."
          description: >-
            They are down, unreachable or still starting. `yakt broker list fenced=true` lists them; see `yakt explain broker/ID`.
            Start them, but if partitions are offline, read `yakt explain TOPIC:PARTITION` first.
            To decommission one, reassign its replicas: `yakt partition list broker=ID` lists them, and
            `yakt partition reassign TOPIC:PARTITION replicas=[12,13,14]` names other brokers for one. Unregister the broker
            only when it has no replicas left.

      # The next two alerts are about the CronJob of the Helm chart, and need kube-state-metrics. They recognize that
      # CronJob by "yakt" in its name, or else by the name of the Service whose nodes are scraped.
      - alert: YaktBackupFails
        expr: |
          max by (namespace, cronjob) (
            kube_cronjob_status_last_schedule_time
              unless kube_cronjob_status_last_successful_time >= kube_cronjob_status_last_schedule_time
          ) and on (namespace, cronjob) (
            kube_cronjob_info{cronjob=~".*yakt.*-backup"}
              or label_replace(up{job=~"yakt.*"}, "cronjob", "$1-backup", "service", "(.+)-nodes")
          )
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.cronjob }}: the last backup has not succeeded."
          description: >-
            `kubectl logs -l app.kubernetes.io/component=backup` shows the error, and `kubectl describe jobs` shows
            whether a pod has started. Check the backup's volume, and that its user has CLUSTER_ACTION on cluster/.

      - alert: YaktBackupMissing
        expr: |
          max by (namespace, cronjob) (
            kube_cronjob_spec_suspend == 1 or kube_cronjob_next_schedule_time < time()
          ) and on (namespace, cronjob) (
            kube_cronjob_info{cronjob=~".*yakt.*-backup"}
              or label_replace(up{job=~"yakt.*"}, "cronjob", "$1-backup", "service", "(.+)-nodes")
          )
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.cronjob }}: Kubernetes starts no backups."
          description: >-
            The CronJob is suspended, or has missed its time. `kubectl describe cronjob {{ $labels.cronjob }}` says why.

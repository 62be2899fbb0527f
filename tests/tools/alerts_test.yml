# What fires when; played by `promtool test rules`. In a series, `0x20` stands for 21 samples, one every 30 s.
rule_files: [../../tools/alerts.yml]
evaluation_interval: 30s
tests:
  - name: one node of three is lost after two minutes, and another after ten
    interval: 30s
    input_series:
      - { series: 'up{job="yakt", instance="a"}', values: '1x60' }
      - { series: 'up{job="yakt", instance="b"}', values: '1x19 0x40' }
      - { series: 'up{job="yakt", instance="c"}', values: '1x3 0x56' }
      - { series: 'yakt_ready{job="yakt", instance="a"}', values: '1x19 0x40' }
      - { series: 'yakt_ready{job="yakt", instance="b"}', values: '1x19 stale' }
      - { series: 'yakt_ready{job="yakt", instance="c"}', values: '1x3 stale' }
      - { series: 'yakt_quorum_voters{job="yakt", instance="a"}', values: '3x60' }
      - { series: 'yakt_quorum_tolerates{job="yakt", instance="a"}', values: '1x3 0x56' }
      - { series: 'yakt_quorum_voter_last_fetch_seconds{job="yakt", instance="a", voter="1"}', values: '0x19 stale' }
      - { series: 'yakt_quorum_voter_last_fetch_seconds{job="yakt", instance="a", voter="2"}', values: '0.1x19 stale' }
      - { series: 'yakt_quorum_voter_last_fetch_seconds{job="yakt", instance="a", voter="3"}', values: '0.1x3 +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf stale' }
    promql_expr_test:
      - expr: ALERTS
        eval_time: 90s
        exp_samples: []
      - expr: count by (alertname, instance, voter) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="YaktNodeDown", instance="c"}', value: 1 }
          - { labels: '{alertname="YaktVoterLost", instance="a", voter="3"}', value: 1 }
          - { labels: '{alertname="YaktNoFurtherLoss"}', value: 1 }
      - expr: count by (alertname, instance, voter) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="YaktNodeDown", instance="b"}', value: 1 }
          - { labels: '{alertname="YaktNodeDown", instance="c"}', value: 1 }
          - { labels: '{alertname="YaktWritesStopped"}', value: 1 }

  - name: a node with every other trouble, beside one that is well
    interval: 30s
    input_series:
      - { series: 'up{job="yakt", instance="a"}', values: '1x100' }
      - { series: 'up{job="yakt", instance="b"}', values: '1x100' }
      - { series: 'yakt_ready{job="yakt", instance="a"}', values: '1x100' }
      - { series: 'yakt_ready{job="yakt", instance="b"}', values: '0x100' }
      - { series: 'process_start_time_seconds{job="yakt", instance="a"}', values: '5x100' }
      - { series: 'process_start_time_seconds{job="yakt", instance="b"}', values: '5+10x100' }
      - { series: 'yakt_quorum_elections_total{job="yakt", instance="a"}', values: '0+1x100' }
      - { series: 'yakt_disk_size_bytes{job="yakt", instance="a"}', values: '1000x100' }
      - { series: 'yakt_disk_free_bytes{job="yakt", instance="a"}', values: '200x100' }
      - { series: 'yakt_disk_size_bytes{job="yakt", instance="b"}', values: '1000x100' }
      - { series: 'yakt_disk_free_bytes{job="yakt", instance="b"}', values: '50x100' }
      - { series: 'yakt_fsync_seconds_bucket{job="yakt", instance="a", le="0.1"}', values: '0+100x100' }
      - { series: 'yakt_fsync_seconds_bucket{job="yakt", instance="a", le="+Inf"}', values: '0+100x100' }
      - { series: 'yakt_fsync_seconds_bucket{job="yakt", instance="b", le="0.1"}', values: '0+50x100' }
      - { series: 'yakt_fsync_seconds_bucket{job="yakt", instance="b", le="1.0"}', values: '0+100x100' }
      - { series: 'yakt_fsync_seconds_bucket{job="yakt", instance="b", le="+Inf"}', values: '0+100x100' }
      - { series: 'yakt_health_reasons{job="yakt", instance="a"}', values: '1x100' }
      - { series: 'yakt_health_reasons{job="yakt", instance="b"}', values: '1x100' }
      - { series: 'yakt_certificate_expires_timestamp_seconds{job="yakt", instance="a"}', values: '1296000x100' }  # 15 days
      - { series: 'yakt_certificate_expires_timestamp_seconds{job="yakt", instance="b"}', values: '1123200x100' }  # 13 days
      - { series: 'yakt_quorum_voter_file_unsafe{job="yakt", instance="a", voter="1"}', values: '1x100' }
      - { series: 'process_open_fds{job="yakt", instance="b"}', values: '900x100' }
      - { series: 'process_max_fds{job="yakt", instance="b"}', values: '1000x100' }
      - { series: 'yakt_partitions_leaderless{job="yakt", instance="a"}', values: '3x100' }
      - { series: 'yakt_partitions_below_min_isr{job="yakt", instance="a"}', values: '4x100' }
      - { series: 'yakt_partitions_under_replicated{job="yakt", instance="a"}', values: '7x100' }
      - { series: 'yakt_brokers{job="yakt", instance="a", state="fenced"}', values: '1x100' }
      - { series: 'yakt_brokers{job="yakt", instance="a", state="unfenced"}', values: '2x100' }
      - { series: 'yakt_broker_signs{job="yakt", instance="a", broker="11", sign="stalled"}', values: '1x100' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="YaktNodeCutOff", instance="b"}', value: 1 }
          - { labels: '{alertname="YaktNeedsAttention", instance="a"}', value: 1 }
          - { labels: '{alertname="YaktNodeRestarts", instance="b"}', value: 1 }
          - { labels: '{alertname="YaktVoterFileUnsafe"}', value: 1 }
          - { labels: '{alertname="YaktLeaderChanges"}', value: 1 }
          - { labels: '{alertname="YaktDiskNearlyFull", instance="b"}', value: 1 }
          - { labels: '{alertname="YaktSlowSyncs", instance="b"}', value: 1 }
          - { labels: '{alertname="YaktOpenFiles", instance="b"}', value: 1 }
          - { labels: '{alertname="YaktCertificateExpires", instance="b"}', value: 1 }
          - { labels: '{alertname="YaktPartitionsLeaderless"}', value: 1 }
          - { labels: '{alertname="YaktPartitionsBelowMinIsr"}', value: 1 }
          - { labels: '{alertname="YaktPartitionsUnderReplicated"}', value: 1 }
          - { labels: '{alertname="YaktBrokersFenced"}', value: 1 }
          - { labels: '{alertname="YaktBrokerDegraded"}', value: 1 }

  - name: yakt follow sees one of Kafka's three controllers lost after two minutes, and no leader after ten
    interval: 30s
    input_series:
      - { series: 'up{job="yakt-kafka", instance="f"}', values: '1x40' }
      - { series: 'yakt_ready{job="yakt-kafka", instance="f"}', values: '1x19 0x20' }
      - { series: 'yakt_follow_last_fetch_seconds{job="yakt-kafka", instance="f"}', values: '0.4x19 10+30x20' }
      - { series: 'yakt_partitions_below_min_isr{job="yakt-kafka", instance="f"}', values: '0x40' }
      - { series: 'yakt_quorum_voters{job="yakt-kafka", instance="f"}', values: '3x40' }
      - { series: 'yakt_quorum_tolerates{job="yakt-kafka", instance="f"}', values: '1x3 0x15 stale' }
      - { series: 'yakt_quorum_voter_last_fetch_seconds{job="yakt-kafka", instance="f", voter="1"}', values: '0x19 stale' }
      - { series: 'yakt_quorum_voter_last_fetch_seconds{job="yakt-kafka", instance="f", voter="3"}', values: '0.4x3 15+30x15 stale' }
    promql_expr_test:
      - expr: ALERTS
        eval_time: 90s
        exp_samples: []
      - expr: count by (alertname, voter) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="YaktVoterLost", voter="3"}', value: 1 }
          - { labels: '{alertname="YaktNoFurtherLoss"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="YaktFollowerCutOff"}', value: 1 }
          - { labels: '{alertname="YaktWritesStopped"}', value: 1 }

  - name: handshakes wait for minutes, requests only once, and one decision fails
    interval: 30s
    input_series:
      - { series: 'yakt_waiting_seconds{job="yakt", instance="a", work="connections"}', values: '0x3 2.5x20' }
      - { series: 'yakt_waiting_seconds{job="yakt", instance="a", work="requests"}', values: '0x10 8 0x12' }
      - { series: 'yakt_waiting_seconds{job="yakt", instance="a", work="background"}', values: '5x24' }
      - { series: 'yakt_decisions_failed_total{job="yakt", instance="a"}', values: '0x10 1x13' }
    promql_expr_test:
      - expr: count by (alertname, work) (ALERTS{alertstate="firing", instance="a"})
        eval_time: 8m
        exp_samples:
          - { labels: '{alertname="YaktOverloaded", work="connections"}', value: 1 }
          - { labels: '{alertname="YaktDecisionsFail"}', value: 1 }

  - name: one node repairs a file while it runs, one at its start, and one did so long ago
    interval: 1m
    input_series:
      - { series: 'yakt_storage_repairs_total{job="yakt", instance="a"}', values: '0x80 1x20' }
      - { series: 'yakt_storage_repairs_total{job="yakt", instance="b"}', values: '_x80 1x20' }
      - { series: 'process_start_time_seconds{job="yakt", instance="b"}', values: '_x80 4790x20' }
      - { series: 'yakt_storage_repairs_total{job="yakt", instance="c"}', values: '1x100' }
      - { series: 'process_start_time_seconds{job="yakt", instance="c"}', values: '0x100' }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertstate="firing", alertname="YaktDiskDamage"})
        eval_time: 90m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
          - { labels: '{instance="b"}', value: 1 }

  - name: one cluster has an unclean election, one had it before its first sample, and one long ago
    interval: 1m
    input_series:
      - { series: 'yakt_unclean_leader_elections_total{job="yakt", instance="a"}', values: '0x80 1x20' }
      - { series: 'yakt_unclean_leader_elections_total{job="yakt", instance="b"}', values: '0x80 1x20' }
      - { series: 'yakt_unclean_leader_elections_total{job="yakt-2", instance="c"}', values: '_x80 7x20' }
      - { series: 'process_start_time_seconds{job="yakt-2", instance="c"}', values: '_x80 4790x20' }
      - { series: 'yakt_unclean_leader_elections_total{job="yakt-3", instance="d"}', values: '1x100' }
      - { series: 'process_start_time_seconds{job="yakt-3", instance="d"}', values: '0x100' }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertstate="firing", alertname="YaktUncleanElection"})
        eval_time: 85m
        exp_samples:
          - { labels: '{job="yakt"}', value: 1 }
          - { labels: '{job="yakt-2"}', value: 1 }

  - name: the certificates of two brokers end after a minute, and only broker 12 gets a new one
    interval: 30s
    input_series:
      - { series: 'yakt_broker_certificate_expires_timestamp_seconds{job="yakt", instance="a", broker="11"}', values: '60x10' }
      - { series: 'yakt_broker_certificate_expires_timestamp_seconds{job="yakt", instance="b", broker="11"}', values: '60x10' }
      - { series: 'yakt_broker_certificate_expires_timestamp_seconds{job="yakt", instance="a", broker="12"}', values: '60x1 stale' }
    promql_expr_test:
      - expr: count by (broker) (ALERTS{alertstate="firing", alertname="YaktBrokerCertificateExpires"})
        eval_time: 0m
        exp_samples:
          - { labels: '{broker="11"}', value: 1 }
          - { labels: '{broker="12"}', value: 1 }
      - expr: count by (broker) (ALERTS{alertstate="firing", alertname="YaktBrokerCertificateExpires"})
        eval_time: 4m
        exp_samples:
          - { labels: '{broker="11"}', value: 1 }

  - name: a broker of another lineage is refused for two minutes
    interval: 30s
    input_series:
      - { series: 'yakt_foreign_broker{job="yakt", instance="a", broker="11"}', values: '1x4 stale' }
      - { series: 'yakt_foreign_broker{job="yakt", instance="b", broker="11"}', values: '1x4 stale' }
    promql_expr_test:
      - expr: count by (broker) (ALERTS{alertstate="firing", alertname="YaktBrokerOtherLineage"})
        eval_time: 1m
        exp_samples:
          - { labels: '{broker="11"}', value: 1 }
      - expr: ALERTS{alertname="YaktBrokerOtherLineage"}
        eval_time: 4m
        exp_samples: []

  - name: a clone runs beside a follower for five minutes, and another cluster has another problem
    interval: 30s
    input_series:
      - { series: 'yakt_health_codes{job="yakt", instance="a", code="duplicate_directory"}', values: '1x10 stale' }
      - { series: 'yakt_health_codes{job="yakt", instance="b", code="duplicate_directory"}', values: '1x10 stale' }
      - { series: 'yakt_health_codes{job="yakt-2", instance="c", code="releases_differ"}', values: '1x20' }
      - { series: 'yakt_health_codes{job="yakt-3", instance="d", code="other_lineage"}', values: '1x20' }
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing", alertname="YaktOtherLineage"})
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="YaktOtherLineage", job="yakt-3"}', value: 1 }
      - expr: count by (alertname, job) (ALERTS{alertstate="firing", alertname="YaktNodeRunsTwice"})
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="YaktNodeRunsTwice", job="yakt"}', value: 1 }
      - expr: ALERTS{alertname="YaktNodeRunsTwice"}
        eval_time: 7m
        exp_samples: []

  - name: backups that fail, have never worked, are suspended or are overdue; all were last started at 10 s
    interval: 1m
    input_series:
      - { series: 'up{job="yakt/a/prod/renamed", namespace="a", service="renamed-nodes"}', values: '1x90' }
      - { series: 'kube_cronjob_info{namespace="works", cronjob="yakt-backup"}', values: '1x90' }
      - { series: 'kube_cronjob_status_last_schedule_time{namespace="works", cronjob="yakt-backup"}', values: '10x90' }
      - { series: 'kube_cronjob_status_last_successful_time{namespace="works", cronjob="yakt-backup"}', values: '5x3 200x86' }
      - { series: 'kube_cronjob_next_schedule_time{namespace="works", cronjob="yakt-backup"}', values: '86400x90' }
      - { series: 'kube_cronjob_spec_suspend{namespace="works", cronjob="yakt-backup"}', values: '0x90' }
      - { series: 'kube_cronjob_info{namespace="fails", cronjob="yakt-backup"}', values: '1x90' }
      - { series: 'kube_cronjob_status_last_schedule_time{namespace="fails", cronjob="yakt-backup"}', values: '10x90' }
      - { series: 'kube_cronjob_status_last_successful_time{namespace="fails", cronjob="yakt-backup"}', values: '5x70 4200x19' }
      - { series: 'kube_cronjob_info{namespace="a", cronjob="renamed-backup"}', values: '1x90' }
      - { series: 'kube_cronjob_status_last_schedule_time{namespace="a", cronjob="renamed-backup"}', values: '10x90' }
      - { series: 'kube_cronjob_info{namespace="a", cronjob="database-backup"}', values: '1x90' }
      - { series: 'kube_cronjob_status_last_schedule_time{namespace="a", cronjob="database-backup"}', values: '10x90' }
      - { series: 'kube_cronjob_spec_suspend{namespace="a", cronjob="database-backup"}', values: '1x90' }
      - { series: 'kube_cronjob_info{namespace="suspended", cronjob="yakt-backup"}', values: '1x90' }
      - { series: 'kube_cronjob_spec_suspend{namespace="suspended", cronjob="yakt-backup"}', values: '1x90' }
      - { series: 'kube_cronjob_info{namespace="overdue", cronjob="yakt-backup"}', values: '1x90' }
      - { series: 'kube_cronjob_next_schedule_time{namespace="overdue", cronjob="yakt-backup"}', values: '60x90' }
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 55m
        exp_samples: []
      - expr: count by (alertname, namespace) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - { labels: '{alertname="YaktBackupFails", namespace="fails"}', value: 1 }
          - { labels: '{alertname="YaktBackupFails", namespace="a"}', value: 1 }
          - { labels: '{alertname="YaktBackupMissing", namespace="suspended"}', value: 1 }
          - { labels: '{alertname="YaktBackupMissing", namespace="overdue"}', value: 1 }
      - expr: ALERTS{namespace="fails"}
        eval_time: 75m
        exp_samples: []

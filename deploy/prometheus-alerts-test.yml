# promtool test rules prometheus-alerts-test.yml: each alert fires when it should, and not on a healthy node.
rule_files: [ prometheus-alerts.yml ]
evaluation_interval: 15s
tests:
  - name: a healthy node
    interval: 15s
    input_series:
      - { series: 'up{job="banyan",instance="a"}', values: '1+0x40' }
      - { series: 'banyan_alarms{instance="a",kind="slow node"}', values: '0+0x40' }
      - { series: 'banyan_processor_wait_seconds_bucket{instance="a",le="0.001"}', values: '0+1000x40' }
      - { series: 'banyan_processor_wait_seconds_bucket{instance="a",le="0.1"}', values: '0+1000x40' }
      - { series: 'banyan_processor_wait_seconds_bucket{instance="a",le="+Inf"}', values: '0+1000x40' }
      - { series: 'banyan_calls_total{instance="a",result="answered"}', values: '0+10000x40' }
      - { series: 'banyan_calls_total{instance="a",result="timeout"}', values: '0+1x40' }
      - { series: 'banyan_cluster_unreachable{instance="a"}', values: '0+0x40' }
      - { series: 'banyan_db_groups{instance="a",state="unusable"}', values: '0+0x40' }
      - { series: 'banyan_db_groups{instance="a",state="no answer"}', values: '0+0x40' }
      - { series: 'banyan_messages_lost_total{instance="a",why="no room"}', values: '7+0x40' }
      - { series: 'banyan_process_ends_total{instance="a",how="crashed"}', values: '0+0x20 1+0x20' }
    promql_expr_test:
      - { expr: 'count(ALERTS) or vector(0)', eval_time: 9m, exp_samples: [ { value: 0, labels: '{}' } ] }
  - name: an unhealthy node
    interval: 15s
    input_series:
      - { series: 'up{job="banyan",instance="c"}', values: '0+0x40' }
      - { series: 'banyan_alarms{instance="b",kind="slow node"}', values: '1+0x40' }
      - { series: 'banyan_processor_wait_seconds_bucket{instance="b",le="0.1"}', values: '0+900x40' }
      - { series: 'banyan_processor_wait_seconds_bucket{instance="b",le="0.5"}', values: '0+1000x40' }
      - { series: 'banyan_processor_wait_seconds_bucket{instance="b",le="+Inf"}', values: '0+1000x40' }
      - { series: 'banyan_calls_total{instance="b",result="answered"}', values: '0+100x40' }
      - { series: 'banyan_calls_total{instance="b",result="timeout"}', values: '0+10x40' }
      - { series: 'banyan_cluster_unreachable{instance="a"}', values: '1+0x40' }
      - { series: 'banyan_db_groups{instance="a",state="unusable"}', values: '2+0x40' }
      - { series: 'banyan_db_groups{instance="b",state="no answer"}', values: '9+0x40' }
      - { series: 'banyan_messages_lost_total{instance="a",why="no room"}', values: '7+5x40' }
      - { series: 'banyan_process_ends_total{instance="b",how="crashed"}', values: '0+10x40' }
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 9m
        exp_samples:
          - { value: 1, labels: '{alertname="BanyanAlarm"}' }
          - { value: 1, labels: '{alertname="BanyanSlowNode"}' }
          - { value: 1, labels: '{alertname="BanyanCallsTimeOut"}' }
          - { value: 1, labels: '{alertname="BanyanNoMetrics"}' }
          - { value: 1, labels: '{alertname="BanyanNodeUnreachable"}' }
          - { value: 1, labels: '{alertname="BanyanDatabaseWithoutMajority"}' }
          - { value: 1, labels: '{alertname="BanyanDatabaseGivesNoAnswer"}' }
          - { value: 1, labels: '{alertname="BanyanMessagesRefused"}' }
          - { value: 1, labels: '{alertname="BanyanCrashes"}' }
  - name: a scrape each minute, between the evaluations
    interval: 5s
    input_series:
      - { series: 'up{job="banyan",instance="b"}', values: '1+0x120' }
      - series: 'banyan_processor_wait_seconds_bucket{instance="b",le="0.1"}'
        values: '_ 0 _x11 9 _x11 18 _x11 27 _x11 36 _x11 45 _x11 54 _x11 63 _x11 72'
      - series: 'banyan_processor_wait_seconds_bucket{instance="b",le="0.5"}'
        values: '_ 0 _x11 10 _x11 20 _x11 30 _x11 40 _x11 50 _x11 60 _x11 70 _x11 80'
      - series: 'banyan_processor_wait_seconds_bucket{instance="b",le="+Inf"}'
        values: '_ 0 _x11 10 _x11 20 _x11 30 _x11 40 _x11 50 _x11 60 _x11 70 _x11 80'
      - series: 'banyan_calls_total{instance="b",result="timeout"}'
        values: '_ 0 _x11 1 _x11 2 _x11 3 _x11 4 _x11 5 _x11 6 _x11 7 _x11 8'
      - series: 'banyan_messages_lost_total{instance="b",why="no room"}'
        values: '_ 0 _x11 1 _x11 2 _x11 3 _x11 4 _x11 5 _x11 6 _x11 7 _x11 8'
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 8m
        exp_samples:
          - { value: 1, labels: '{alertname="BanyanSlowNode"}' }
          - { value: 1, labels: '{alertname="BanyanCallsTimeOut"}' }
          - { value: 1, labels: '{alertname="BanyanMessagesRefused"}' }
  - name: one scrape coincides with an election
    interval: 1m
    input_series:
      - { series: 'up{job="banyan",instance="a"}', values: '1+0x9' }
      - { series: 'banyan_db_groups{instance="a",state="unusable"}', values: '0 0 1 0 0 0 0 0 0 0' }
    promql_expr_test:
      - { expr: 'count_over_time(ALERTS{alertstate="firing"}[9m])', eval_time: 9m, exp_samples: [] }
  - name: alerts keep the cluster label
    interval: 15s
    input_series:
      - { series: 'up{job="banyan",cluster="east",instance="a"}', values: '1+0x40' }
      - { series: 'banyan_cluster_unreachable{cluster="east",instance="a"}', values: '1+0x40' }
      - { series: 'banyan_cluster_unreachable{cluster="east",instance="b"}', values: '1+0x40' }
      - { series: 'banyan_cluster_unreachable{cluster="west",instance="a"}', values: '0+0x40' }
      - { series: 'banyan_calls_total{cluster="east",instance="a",result="timeout"}', values: '0+10x40' }
      - { series: 'banyan_calls_total{cluster="west",instance="a",result="answered"}', values: '0+10000x40' }
      - { series: 'banyan_processor_wait_seconds_bucket{cluster="east",instance="a",le="0.5"}', values: '0+0x40' }
      - { series: 'banyan_processor_wait_seconds_bucket{cluster="east",instance="a",le="+Inf"}', values: '0+9x40' }
    promql_expr_test:
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 9m
        exp_samples:
          - { value: 1, labels: '{alertname="BanyanNodeUnreachable",cluster="east"}' }
          - { value: 1, labels: '{alertname="BanyanCallsTimeOut",cluster="east"}' }
          - { value: 1, labels: '{alertname="BanyanSlowNode",cluster="east"}' }
  - name: service discovery returns no nodes
    interval: 15s
    input_series:
      - { series: 'up{job="banyan",instance="a"}', values: '1+0x8 stale' }
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 9m
        exp_samples: [ { value: 1, labels: '{alertname="BanyanNoNodes"}' } ]
  - name: dead letters alert once per cluster, and a waiting post once per node
    interval: 15s
    input_series:
      - { series: 'up{job="banyan",instance="a"}', values: '1+0x8' }
      - { series: 'banyan_dead_letters{cluster="east",instance="a"}', values: '2+0x8' }
      - { series: 'banyan_dead_letters{cluster="east",instance="b"}', values: '2+0x8' }
      - { series: 'banyan_dead_letters{cluster="west",instance="a"}', values: '0+0x8' }
      - { series: 'banyan_outbox_oldest_post_seconds{cluster="east",instance="a"}', values: '30+0x8' }
      - { series: 'banyan_outbox_oldest_post_seconds{cluster="west",instance="a"}', values: '0+15x8' }
    promql_expr_test:
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 2m
        exp_samples:
          - { value: 1, labels: '{alertname="BanyanDeadLetters",cluster="east"}' }
          - { value: 1, labels: '{alertname="BanyanPostWaiting",cluster="west"}' }
  - name: failing work, a slow job type and a paused one
    interval: 1m
    input_series:
      - { series: 'up{job="banyan",instance="a"}', values: '1+0x400' }
      - { series: 'banyan_outbox_failing{instance="a"}', values: '0+0x20 3+0x30 0+0x350' }
      - { series: 'banyan_jobs_oldest_seconds{instance="a",name="mail"}', values: '0+60x50 0+0x350' }
      - { series: 'banyan_jobs_paused{instance="a",name="mail"}', values: '0+0x400' }
      - { series: 'banyan_jobs_oldest_seconds{instance="a",name="fax"}', values: '0+60x400' }
      - { series: 'banyan_jobs_paused{instance="a",name="fax"}', values: '1+0x400' }
    promql_expr_test:
      - expr: 'count by (alertname, name) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples: []
      - expr: 'count by (alertname, name) (ALERTS{alertstate="firing"})'
        eval_time: 40m
        exp_samples:
          - { value: 1, labels: '{alertname="BanyanWorkFailing"}' }
          - { value: 1, labels: '{alertname="BanyanJobWaiting",name="mail"}' }
      - expr: 'count by (alertname, name) (ALERTS{alertstate="firing"})'
        eval_time: 370m
        exp_samples:
          - { value: 1, labels: '{alertname="BanyanJobsPaused",name="fax"}' }
  - name: a consumer that lags on one node, and catches up
    interval: 1m
    input_series:
      - { series: 'up{job="banyan",instance="a"}', values: '1+0x30' }
      - { series: 'banyan_consumer_lag_seconds{instance="a",kind="account",log="history",consumer="audit"}', values: '0+60x15 0+0x15' }
      - { series: 'banyan_consumer_lag_seconds{instance="b",kind="account",log="history",consumer="audit"}', values: '200+0x30' }
    promql_expr_test:
      - expr: 'count by (alertname, consumer) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples: []
      - expr: 'count by (alertname, consumer) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples:
          - { value: 1, labels: '{alertname="BanyanConsumerBehind",consumer="audit"}' }
      - expr: 'count by (alertname, consumer) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples: []
  - name: a node that left gracefully, and an old backup
    interval: 1m
    input_series:
      - { series: 'up{job="banyan",instance="a"}', values: '1+0x40' }
      # A restart of two minutes, and later a permanent departure.
      - { series: 'banyan_db_nodes_absent{instance="a"}', values: '0 1 1 0+0x16 1+0x20' }
      - { series: 'banyan_backup_age_seconds{instance="a"}', values: '45000+60x40' }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 29m, exp_samples: [ { value: 0, labels: '{}' } ] }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 35m
        exp_samples:
          - { value: 1, labels: '{alertname="BanyanNodeNotBack"}' }
          - { value: 1, labels: '{alertname="BanyanBackupOld"}' }
  - name: the age of a backup is measured against its interval
    interval: 1m
    input_series:
      - { series: 'up{job="banyan",instance="a"}', values: '1+0x10' }
      - { series: 'banyan_backup_interval_seconds{service="daily",instance="a"}', values: '86400+0x10' }
      - { series: 'banyan_backup_age_seconds{service="daily",instance="a"}', values: '86000+60x10' }
      - { series: 'banyan_backup_interval_seconds{service="increments",instance="b"}', values: '60+0x10' }
      - { series: 'banyan_backup_age_seconds{service="increments",instance="b"}', values: '3400+60x10' }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 5m, exp_samples: [ { value: 0, labels: '{}' } ] }
      - expr: 'count by (alertname, service) (ALERTS{alertstate="firing"})'
        eval_time: 7m
        exp_samples: [ { value: 1, labels: '{alertname="BanyanBackupOld",service="increments"}' } ]
  - name: a clock that stays unchecked
    interval: 1m
    input_series:
      - { series: 'up{job="banyan",instance="a"}', values: '1+0x10' }
      - { series: 'banyan_clock_checked{instance="a"}', values: '1 0 1 1 0+0x6' }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 5m, exp_samples: [ { value: 0, labels: '{}' } ] }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 7m
        exp_samples: [ { value: 1, labels: '{alertname="BanyanClockWrong"}' } ]
  - name: node a heads for an outage, and node b stays healthy
    interval: 1m
    input_series:
      - { series: 'up{job="banyan",instance="a"}', values: '1+0x60' }
      - { series: 'banyan_disk_free_bytes{instance="a"}', values: '390-5x60' }
      - { series: 'banyan_disk_size_bytes{instance="a"}', values: '1000+0x60' }
      - { series: 'banyan_disk_free_bytes{instance="b"}', values: '300+0x60' }
      - { series: 'banyan_disk_size_bytes{instance="b"}', values: '1000+0x60' }
      - { series: 'banyan_tls_certificate_expiry_timestamp_seconds{instance="a"}', values: '1211400+0x60' }
      - { series: 'banyan_tls_certificate_expiry_timestamp_seconds{instance="b"}', values: '9000000+0x60' }
      - { series: 'banyan_http_responses_total{code="200",instance="a"}', values: '0+100x60' }
      - { series: 'banyan_http_responses_total{code="200",instance="b"}', values: '0+100x60' }
      - { series: 'banyan_http_responses_total{code="500",instance="a"}', values: '0+0x20 10+10x39' }
      - { series: 'banyan_http_responses_total{code="500",instance="b"}', values: '0+1x60' }
      - { series: 'banyan_http_shed_total{instance="a"}', values: '0+0x20 1+1x39' }
      - { series: 'banyan_http_shed_total{instance="b"}', values: '7+0x60' }
      - { series: 'banyan_alarms{kind="commits are refused",instance="a"}', values: '0+0x20 1+0x39' }
      - { series: 'banyan_alarms{kind="commits are refused",instance="b"}', values: '0+0x60' }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 10m, exp_samples: [ { value: 0, labels: '{}' } ] }
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 58m
        exp_samples:
          - { value: 1, labels: '{alertname="BanyanAlarm",instance="a"}' }
          - { value: 1, labels: '{alertname="BanyanDiskLow",instance="a"}' }
          - { value: 1, labels: '{alertname="BanyanDiskFilling",instance="a"}' }
          - { value: 1, labels: '{alertname="BanyanCertificateExpires",instance="a"}' }
          - { value: 1, labels: '{alertname="BanyanHTTPErrors",instance="a"}' }
          - { value: 1, labels: '{alertname="BanyanRequestsShed",instance="a"}' }
          - { value: 1, labels: '{alertname="BanyanCommitsRefused",instance="a"}' }
  - name: a failover loses commits
    interval: 15s
    input_series:
      - { series: 'banyan_alarms{kind="commits were lost",instance="a"}', values: '0+0x20 1+0x19' }
    promql_expr_test:
      - expr: 'count by (alertname, severity) (ALERTS{alertstate="firing",alertname="BanyanCommitsLost"})'
        eval_time: 7m
        exp_samples:
          - { value: 1, labels: '{alertname="BanyanCommitsLost",severity="critical"}' }
  - name: node a loses PostgreSQL, and node b only for one scrape
    interval: 15s
    input_series:
      - { series: 'up{job="banyan",instance="a"}', values: '1+0x60' }
      - { series: 'banyan_db_server_up{instance="a"}', values: '1+0x20 0+0x39' }
      - { series: 'banyan_db_server_up{instance="b"}', values: '1+0x39 0 1+0x19' }
    promql_expr_test:
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples:
          - { value: 1, labels: '{alertname="BanyanDatabaseServerDown",instance="a"}' }
  - name: processes wait long on node a, and on node b only in a burst
    interval: 1m
    input_series:
      - { series: 'banyan_turn_wait_max_seconds{instance="a"}', values: '0 0 0 4 5 4 5' }
      - { series: 'banyan_turn_wait_max_seconds{instance="b"}', values: '0 0 0 0 0 4 5' }
      - { series: 'banyan_turn_wait_max_seconds{instance="c"}', values: '0.2+0x6' }
    promql_expr_test:
      - expr: 'count by (instance) (ALERTS{alertstate="firing",alertname="BanyanLongTurnWait"})'
        eval_time: 6m45s
        exp_samples:
          - { value: 1, labels: '{instance="a"}' }

# Alerts for Banyan nodes. See docs/observing.md for what each means and what to check.
# A rate needs two scrapes in its window. The windows suit a scrape_interval of up to 1m, the Prometheus default.
groups:
  - name: banyan
    rules:
      - alert: BanyanAlarm
        expr: banyan_alarms > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: {{ $labels.kind }}"
          description: "The node has raised an alarm. See the observer's overview or \"banyan alarms\" for details."
      - alert: BanyanSlowNode
        expr: histogram_quantile(0.99, rate(banyan_processor_wait_seconds_bucket[3m])) > 0.1
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is short of CPU"
          description: "The p99 wait of goroutines for a CPU is {{ $value | humanizeDuration }}. The observer's CPU profile shows which processes use the most CPU."
      - alert: BanyanLongTurnWait
        expr: banyan_turn_wait_max_seconds > 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: ready processes wait {{ $value | humanizeDuration }} for their turn"
          description: "Handlers need more CPU than the node has, or never return. \"banyan alarms\" names the process that has waited longest, and the observer's CPU profile shows the busiest ones."
      - alert: BanyanCallsTimeOut
        expr: >
          sum without (result) (rate(banyan_calls_total{result="timeout"}[3m]))
          > 0.01 * sum without (result) (rate(banyan_calls_total[3m]))
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: more than 1% of calls time out"
          description: "The server is busy, or a node is slow. \"banyan ps --sort queue\" lists the processes with the longest queues."
      - alert: BanyanNoMetrics
        expr: up{job="banyan"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          description: "The node is down, or too busy to respond before the scrape timeout."
      - alert: BanyanNoNodes
        expr: absent(up{job="banyan"})
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus has no Banyan nodes to scrape"
          description: "Service discovery returns no nodes, or their job is not named banyan."
      - alert: BanyanNodeUnreachable
        expr: max without (instance, pod) (banyan_cluster_unreachable) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} cluster nodes are unreachable"
          description: "They are down or partitioned. The observer's Cluster page shows the connectivity between nodes."
      - alert: BanyanDatabaseWithoutMajority
        # Requires two consecutive scrapes, because a single one may coincide with an election.
        expr: >
          banyan_db_groups{state="unusable"} > 0
          and banyan_db_groups{state="unusable"} > idelta(banyan_db_groups{state="unusable"}[3m])
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} database groups are unavailable"
          description: "They have no quorum. Start the missing nodes; \"banyan db status\" lists them."
      - alert: BanyanDatabaseGivesNoAnswer
        expr: banyan_db_groups{state="no answer"} > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: the local database does not respond"
          description: "The disk is full or has failed, or the database is stalled. The node's /health/ready reports the cause."
      - alert: BanyanMessagesRefused
        expr: rate(banyan_messages_lost_total{why="no room"}[3m]) > 0
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is refusing messages"
          description: "A mailbox is full. \"banyan ps --sort queue\" shows which one."
      - alert: BanyanCrashes
        expr: rate(banyan_process_ends_total{how="crashed"}[5m]) > 0.1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: processes are crashing repeatedly"
          description: "\"banyan events\" lists the crashes with their reasons."
      - alert: BanyanDeadLetters
        # Several nodes report the same dead letter.
        expr: max without (instance, pod) (banyan_dead_letters) > 0
        labels: { severity: warning }
        annotations:
          summary: "The cluster has {{ $value }} dead letters"
          description: "These posts, jobs, reminders or log entries failed on every attempt. \"banyan dead ls\" shows the errors. Fix the cause, then retry or discard them."
      - alert: BanyanPostWaiting
        expr: banyan_outbox_oldest_post_seconds > 60
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: a post has been waiting for {{ $value | humanizeDuration }}"
          description: "Its receiver is unavailable or keeps failing. Check \"banyan logs\" and \"banyan node ls\"."
      - alert: BanyanWorkFailing
        expr: sum without (instance, pod) (banyan_outbox_failing) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} posts, jobs, reminders or undos keep failing"
          description: "They are retried until they become dead letters. Check \"banyan job pending\" and \"banyan logs\"."
      - alert: BanyanJobWaiting
        # A backlog is normal. Lower the threshold for the types that are urgent.
        expr: max without (instance, pod) (banyan_jobs_oldest_seconds and banyan_jobs_paused == 0) > 1800
        labels: { severity: warning }
        annotations:
          summary: "A job {{ $labels.name }} has been waiting for {{ $value | humanizeDuration }}"
          description: "Jobs are added faster than they finish, or no node can run them. Check \"banyan job ls\"."
      - alert: BanyanJobsPaused
        # A paused type raises no other alert, and its backlog grows.
        expr: max without (instance, pod) (banyan_jobs_paused) > 0
        for: 6h
        labels: { severity: warning }
        annotations:
          summary: "The job type {{ $labels.name }} has been paused for six hours"
          description: "\"banyan job ls\" shows its backlog, and \"banyan job resume\" resumes it."
      - alert: BanyanConsumerBehind
        expr: max without (instance, pod) (banyan_consumer_lag_seconds) > 300
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The consumer {{ $labels.consumer }} of {{ $labels.kind }}/{{ $labels.log }} is {{ $value | humanizeDuration }} behind"
          description: "It keeps failing, or is slower than entries are appended. Check \"banyan entity consumers\"."
      - alert: BanyanNodeNotBack
        # A node that stops gracefully is not unreachable, and service discovery drops its target.
        expr: max without (instance, pod) (banyan_db_nodes_absent) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} nodes have left and not returned"
          description: "\"banyan db status\" lists them. Start them, or run \"banyan db remove\" if they will not return."
      - alert: BanyanBackupOld
        # Two intervals, and an hour for a full backup. Older builds export no interval, and count as the default of 6h.
        expr: |
          min without (instance, pod) (banyan_backup_age_seconds)
            > 3600 + 2 * max without (instance, pod) (
              banyan_backup_interval_seconds or 0 * banyan_backup_age_seconds + 6 * 3600)
        labels: { severity: warning }
        annotations:
          summary: "The newest backup is {{ $value | humanizeDuration }} old"
          description: "Search the log for \"backup failed\"."
      - alert: BanyanClockWrong
        expr: banyan_clock_checked == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: wall clocks disagree, so the node takes no work or has paused expiry"
          description: "banyan_clock_offset_seconds shows which machines are off. Check their time service."
      - alert: BanyanDiskLow
        expr: banyan_disk_free_bytes / banyan_disk_size_bytes < 0.15
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | humanizePercentage }} of the disk is free"
          description: "Enlarge the volume or free space on it. The node drains when the disk is full."
      - alert: BanyanDiskFilling
        expr: >
          predict_linear(banyan_disk_free_bytes[1h], 4 * 3600) < 0
          and banyan_disk_free_bytes / banyan_disk_size_bytes < 0.4
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: the disk will be full within four hours"
          description: "Enlarge the volume or free space on it. The node drains when the disk is full."
      - alert: BanyanCertificateExpires
        # Lower the threshold for short-lived certificates.
        expr: banyan_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: a TLS certificate has {{ $value | humanizeDuration }} left"
          description: "New connections between nodes fail after that. Renew the node's certificate or its authority."
      - alert: BanyanHTTPErrors
        expr: >
          sum without (code) (rate(banyan_http_responses_total{code=~"5.."}[3m]))
          / sum without (code) (rate(banyan_http_responses_total[3m])) > 0.05
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | humanizePercentage }} of requests fail"
          description: "The log has the errors. If they began with a release, roll it back."
      - alert: BanyanRequestsShed
        expr: rate(banyan_http_shed_total[3m]) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: requests are refused for overload"
          description: "Add nodes or CPU, or reduce the load."
      - alert: BanyanCommitsRefused
        expr: banyan_alarms{kind="commits are refused"} > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: the database refuses all commits"
          description: "The node's /health/ready reports the cause."
      - alert: BanyanCommitsLost
        expr: banyan_alarms{kind="commits were lost"} > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: PostgreSQL has lost acknowledged commits"
          description: "A standby that was behind was promoted, or the database was restored. Reconcile the last calls and jobs."
      - alert: BanyanDatabaseServerDown
        expr: banyan_db_server_up == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: the database server is unavailable"
          description: "\"banyan db status\" names the server and the cause. The node resumes automatically."

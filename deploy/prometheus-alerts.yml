# Alerts for Banyan nodes. What each means, and what to look at: docs/observing.md.
# A rate needs two scrapes in its window. The windows suit a scrape_interval of up to 1m, the default of Prometheus.
groups:
  - name: banyan
    rules:
      - alert: BanyanAlarm
        expr: banyan_alarms > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: {{ $labels.kind }}"
          description: "The node has raised an alarm. The observer's overview, or \"banyan alarms\", says what it is about."
      - alert: BanyanSlowNode
        expr: histogram_quantile(0.99, rate(banyan_processor_wait_seconds_bucket[3m])) > 0.1
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has more to do than its processors can"
          description: "One goroutine in a hundred waits {{ $value | humanizeDuration }} or more for a processor. The observer's page Profile shows which processes keep them busy."
      - alert: BanyanCallsTimeOut
        expr: >
          sum without (result) (rate(banyan_calls_total{result="timeout"}[3m]))
          > 0.01 * sum without (result) (rate(banyan_calls_total[3m]))
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: more than one call in a hundred gets no answer in time"
          description: "The server is busy, or a node is slow. \"banyan ps --sort queue\" shows who has much to do."
      - alert: BanyanNoMetrics
        expr: up{job="banyan"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} gives no metrics"
          description: "It is down, or so busy that it does not answer in time."
      - alert: BanyanNoNodes
        expr: absent(up{job="banyan"})
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus finds no node to scrape"
          description: "All nodes are gone from its service discovery, or their job is not called banyan."
      - alert: BanyanNodeUnreachable
        expr: max without (instance, pod) (banyan_cluster_unreachable) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} nodes of the cluster are not reached"
          description: "They are down, or cut off. The observer's page Cluster shows who sees whom."
      - alert: BanyanDatabaseWithoutMajority
        # In the last two scrapes: a single one may fall into an election.
        expr: >
          banyan_db_groups{state="unusable"} > 0
          and banyan_db_groups{state="unusable"} > idelta(banyan_db_groups{state="unusable"}[3m])
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} groups of the database cannot be used"
          description: "Too few of their nodes are up. Start those that are missing; \"banyan db status\" lists them."
      - alert: BanyanDatabaseGivesNoAnswer
        expr: banyan_db_groups{state="no answer"} > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: its part of the database gives no answer"
          description: "Its disk is full or broken, or it hangs. The node's /health/ready says why."
      - alert: BanyanMessagesRefused
        expr: rate(banyan_messages_lost_total{why="no room"}[3m]) > 0
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} refuses messages"
          description: "A mailbox is full. \"banyan ps --sort queue\" shows whose."
      - alert: BanyanCrashes
        expr: rate(banyan_process_ends_total{how="crashed"}[5m]) > 0.1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: processes crash again and again"
          description: "\"banyan events\" lists the crashes with their reasons."
      - alert: BanyanDeadLetters
        # Several nodes report the same dead letter.
        expr: max without (instance, pod) (banyan_dead_letters) > 0
        labels: { severity: warning }
        annotations:
          summary: "The cluster has {{ $value }} dead letters"
          description: "These posts or jobs failed on every attempt. \"banyan dead ls\" shows the errors. Fix the cause, then retry or discard them."
      - alert: BanyanPostWaiting
        expr: banyan_outbox_oldest_post_seconds > 60
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: a post has been waiting for {{ $value | humanizeDuration }}"
          description: "Its receiver is unavailable or keeps failing. Check \"banyan logs\" and \"banyan node ls\"."
      - alert: BanyanNodeNotBack
        # A node that stops gracefully is not unreachable, and service discovery drops its target.
        expr: max without (instance, pod) (banyan_db_nodes_absent) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} nodes have left and not returned"
          description: "\"banyan db status\" lists them. Start them, or run \"banyan db remove\" if they are gone for good."
      - alert: BanyanBackupOld
        # For the default -backup-every of 6h.
        expr: min without (instance, pod) (banyan_backup_age_seconds) > 13 * 3600
        labels: { severity: warning }
        annotations:
          summary: "The newest backup is {{ $value | humanizeDuration }} old"
          description: "Search the log for \"backup failed\"."

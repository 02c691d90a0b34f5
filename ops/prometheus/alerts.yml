# Alerts on what `/metrics` of each server says, scraped under the job `kaiwa`. `page`: somebody is hurt now; `ticket`: by tomorrow.
# What to do is in docs/runbooks.md, under the alert's name.
#
# `increase` does not see a series that begins with its first event, or with the start of a server: what happens seldom is therefore also compared
# with what there was before (`unless … offset`).
groups:
  - name: kaiwa-cluster
    rules:
      - alert: KaiwaShardWithoutLeader
        expr: 'max by (shard) (kaiwa_raft_has_leader) == 0'
        for: 30s
        labels: { severity: page }
        annotations:
          summary: 'Shard {{ $labels.shard }} is served by nobody'
          runbook: docs/runbooks.md#kaiwashardwithoutleader
      - alert: KaiwaNodeDown
        expr: 'up{job="kaiwa"} == 0'
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} does not answer'
          runbook: docs/runbooks.md#kaiwanodedown
      - alert: KaiwaNodeNotReady
        expr: 'kaiwa_ready == 0 and on (instance) kaiwa_draining == 0'
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} gets no traffic'
          runbook: docs/runbooks.md#kaiwanodenotready
      - alert: KaiwaReplicaClosed
        expr: 'kaiwa_raft_closed_replicas > 0'
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} has closed a replica: {{ $labels.reason }}'
          runbook: docs/runbooks.md#kaiwareplicaclosed
      - alert: KaiwaReplicasDiffer
        expr: 'increase(kaiwa_raft_divergences_total[10m]) > 0 or (kaiwa_raft_divergences_total unless kaiwa_raft_divergences_total offset 10m) > 0'
        labels: { severity: page }
        annotations:
          summary: 'Replicas of shard {{ $labels.shard }} are not in the same state'
          runbook: docs/runbooks.md#kaiwareplicasdiffer
      - alert: KaiwaLeadersChangeOften
        expr: 'increase(kaiwa_raft_leader_changes_total[15m]) >= 6'
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'Leaders of shard {{ $labels.shard }} do not stay'
          runbook: docs/runbooks.md#kaiwaleaderschangeoften
      - alert: KaiwaReplicaLags
        expr: 'kaiwa_raft_replication_lag_entries > 10000'
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.peer }} lacks much of shard {{ $labels.shard }}'
          runbook: docs/runbooks.md#kaiwareplicalags
      - alert: KaiwaCommitsSlow
        expr: 'histogram_quantile(0.99, sum by (instance, le) (rate(kaiwa_raft_commit_duration_seconds_bucket[5m]))) > 0.25'
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: 'Messages wait for the disks of the majority'
          runbook: docs/runbooks.md#kaiwacommitsslow
      - alert: KaiwaCallsNotServed
        expr: 'sum by (instance, reason) (rate(kaiwa_calls_not_served_total[5m])) > 0.1'
        for: 5m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} turns clients away: {{ $labels.reason }}'
          runbook: docs/runbooks.md#kaiwacallsnotserved
      - alert: KaiwaClockOff
        expr: 'abs(kaiwa_raft_clock_skew_seconds) > 0.5'
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: 'The clock of {{ $labels.instance }} is off'
          runbook: docs/runbooks.md#kaiwaclockoff
      - alert: KaiwaStorageFails
        expr: 'increase(kaiwa_storage_errors_total[5m]) > 0 or (kaiwa_storage_errors_total unless kaiwa_storage_errors_total offset 5m) > 0'
        labels: { severity: page }
        annotations:
          summary: 'The disk of {{ $labels.instance }} fails'
          runbook: docs/runbooks.md#kaiwastoragefails
      - alert: KaiwaFilesDamaged
        expr: 'increase(kaiwa_storage_corruptions_total[5m]) > 0 or (kaiwa_storage_corruptions_total unless kaiwa_storage_corruptions_total offset 5m) > 0'
        labels: { severity: page }
        annotations:
          summary: 'Damaged files on {{ $labels.instance }}'
          runbook: docs/runbooks.md#kaiwafilesdamaged
      - alert: KaiwaDiskFullSoon
        expr: 'predict_linear(kaiwa_storage_free_bytes[1h], 4 * 3600) < 0'
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: 'The disk of {{ $labels.instance }} is full within four hours'
          runbook: docs/runbooks.md#kaiwadiskfullsoon
      - alert: KaiwaCertificateEnds
        expr: 'kaiwa_tls_cert_not_after_timestamp_seconds - time() < 30 * 86400'
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: 'The certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}'
          runbook: docs/runbooks.md#kaiwacertificateends
      - alert: KaiwaBuildsDiffer
        expr: 'count(count by (version, commit) (kaiwa_build_info)) > 1'
        for: 4h
        labels: { severity: ticket }
        annotations:
          summary: 'Servers run different builds'
          runbook: docs/runbooks.md#kaiwabuildsdiffer
  - name: kaiwa-routing
    rules:
      - alert: KaiwaQueueStuck
        expr: 'kaiwa_queue_oldest_wait_seconds > 60 and on (tenant, queue) kaiwa_queue_eligible_free_slots > 0'
        for: 2m
        labels: { severity: page }
        annotations:
          summary: 'Customers of {{ $labels.queue }} wait although agents are free'
          runbook: docs/runbooks.md#kaiwaqueuestuck
      - alert: KaiwaQueueWithoutAgents
        expr: 'sum by (tenant, queue) (kaiwa_queue_depth) > 0 and on (tenant, queue) kaiwa_queue_agents{state="available"} == 0'
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'Nobody is there for {{ $labels.queue }}'
          runbook: docs/runbooks.md#kaiwaqueuewithoutagents
      - alert: KaiwaInvariantViolated
        expr: 'increase(kaiwa_invariant_violations_total[10m]) > 0 or (kaiwa_invariant_violations_total unless kaiwa_invariant_violations_total offset 10m) > 0'
        labels: { severity: page }
        annotations:
          summary: 'An agent had more than they may have, or a conversation two owners'
          runbook: docs/runbooks.md#kaiwainvariantviolated
      - alert: KaiwaActorsRestart
        expr: 'sum by (instance, actor_type) (increase(kaiwa_actor_restarts_total[5m])) > 5 or sum by (instance, actor_type) (kaiwa_actor_restarts_total unless kaiwa_actor_restarts_total offset 5m) > 5'
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.actor_type }} fails again and again on {{ $labels.instance }}'
          runbook: docs/runbooks.md#kaiwaactorsrestart
      - alert: KaiwaWorkerFailing
        expr: 'sum by (instance, worker) (kaiwa_workers_failing) > 0 or sum by (instance, worker) (increase(kaiwa_worker_restarts_total[1h])) > 4'
        for: 1m
        labels: { severity: page }
        annotations:
          summary: 'Worker {{ $labels.worker }} keeps failing on {{ $labels.instance }}'
          runbook: docs/runbooks.md#kaiwaworkerfailing
      - alert: KaiwaClientsCutOff
        expr: 'sum by (instance) (rate(kaiwa_slow_consumer_disconnects_total[5m])) > 1'
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'Clients read too slowly from {{ $labels.instance }}'
          runbook: docs/runbooks.md#kaiwaclientscutoff
      - alert: KaiwaTokensRefused
        expr: 'sum by (reason) (rate(kaiwa_auth_failures_total[5m])) > 10'
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'Many tokens are refused: {{ $labels.reason }}'
          runbook: docs/runbooks.md#kaiwatokensrefused
      - alert: KaiwaFilesRunOut
        expr: 'process_open_fds{job="kaiwa"} / process_max_fds{job="kaiwa"} > 0.8'
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} runs out of file descriptors'
          runbook: docs/runbooks.md#kaiwafilesrunout
      - alert: KaiwaDecisionsSlow
        expr: '1 - sum(rate(kaiwa_assign_duration_seconds_bucket{le="0.01"}[1h])) / sum(rate(kaiwa_assign_duration_seconds_count[1h])) > 0.01 and 1 - sum(rate(kaiwa_assign_duration_seconds_bucket{le="0.01"}[5m])) / sum(rate(kaiwa_assign_duration_seconds_count[5m])) > 0.01'
        labels: { severity: ticket }
        annotations:
          summary: 'More than one in a hundred decisions takes longer than 10 ms'
          runbook: docs/runbooks.md#kaiwadecisionsslow
      - alert: KaiwaWebhookBehind
        expr: 'kaiwa_webhook_behind_seconds > 3600'
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'A webhook of {{ $labels.tenant }} has not delivered what happened an hour ago'
          runbook: docs/runbooks.md#kaiwawebhookbehind
  # Objectives: of a month's requests 99.9 % are answered, and of what people write 99.9 % is kept within a quarter of a second. An alert comes
  # when the month's tenth of a percent would be gone in two days (by the last hour) or in five (by the last six), and still goes (by the last minutes).
  - name: kaiwa-objectives
    rules:
      - record: kaiwa:requests_failed:ratio_rate5m
        expr: 'sum(rate(kaiwa_http_requests_total{status=~"5.."}[5m])) / sum(rate(kaiwa_http_requests_total[5m]))'
      - record: kaiwa:requests_failed:ratio_rate30m
        expr: 'sum(rate(kaiwa_http_requests_total{status=~"5.."}[30m])) / sum(rate(kaiwa_http_requests_total[30m]))'
      - record: kaiwa:requests_failed:ratio_rate1h
        expr: 'sum(rate(kaiwa_http_requests_total{status=~"5.."}[1h])) / sum(rate(kaiwa_http_requests_total[1h]))'
      - record: kaiwa:requests_failed:ratio_rate6h
        expr: 'sum(rate(kaiwa_http_requests_total{status=~"5.."}[6h])) / sum(rate(kaiwa_http_requests_total[6h]))'
      - record: kaiwa:commits_slow:ratio_rate5m
        expr: '1 - sum(rate(kaiwa_raft_commit_duration_seconds_bucket{le="0.25"}[5m])) / sum(rate(kaiwa_raft_commit_duration_seconds_count[5m]))'
      - record: kaiwa:commits_slow:ratio_rate30m
        expr: '1 - sum(rate(kaiwa_raft_commit_duration_seconds_bucket{le="0.25"}[30m])) / sum(rate(kaiwa_raft_commit_duration_seconds_count[30m]))'
      - record: kaiwa:commits_slow:ratio_rate1h
        expr: '1 - sum(rate(kaiwa_raft_commit_duration_seconds_bucket{le="0.25"}[1h])) / sum(rate(kaiwa_raft_commit_duration_seconds_count[1h]))'
      - record: kaiwa:commits_slow:ratio_rate6h
        expr: '1 - sum(rate(kaiwa_raft_commit_duration_seconds_bucket{le="0.25"}[6h])) / sum(rate(kaiwa_raft_commit_duration_seconds_count[6h]))'
      - alert: KaiwaRequestsFail
        expr: '(kaiwa:requests_failed:ratio_rate1h > 0.0144 and kaiwa:requests_failed:ratio_rate5m > 0.0144) or (kaiwa:requests_failed:ratio_rate6h > 0.006 and kaiwa:requests_failed:ratio_rate30m > 0.006)'
        labels: { severity: page }
        annotations:
          summary: 'Requests fail so often that the objective of the month will be missed'
          runbook: docs/runbooks.md#kaiwarequestsfail
      - alert: KaiwaCommitsMissObjective
        expr: '(kaiwa:commits_slow:ratio_rate1h > 0.0144 and kaiwa:commits_slow:ratio_rate5m > 0.0144) or (kaiwa:commits_slow:ratio_rate6h > 0.006 and kaiwa:commits_slow:ratio_rate30m > 0.006)'
        labels: { severity: page }
        annotations:
          summary: 'People wait for their messages to be kept so often that the objective of the month will be missed'
          runbook: docs/runbooks.md#kaiwacommitsmissobjective

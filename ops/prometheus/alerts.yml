# Prometheus alerting rules for kaiwa. Scrape `/metrics` on every node under the job name `kaiwa`.
#
# An alert has one rule for each of its causes. The label `cause` names the rule and its runbook in docs/operators/runbooks.md.
# alertmanager.yml, next to this file, sends one notification for all causes of an alert.
#
# `increase` misses the first event of a series that starts at a nonzero value. Rules for rare events therefore also match series that
# have just appeared (`unless … offset`).
groups:
  # A page means that customers or data are affected, and that a person must act now.
  - name: kaiwa-pages
    rules:
      # Monthly service level objectives (SLOs): 99.9% of HTTP requests return no 5xx status, and 99.9% of commits finish within 250 ms.
      # A burn rate rule fires if the last hour's rate would exhaust the budget in two days, or the last six hours' rate in five days.
      # A shorter window confirms that the problem is ongoing.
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

      # The cluster, a shard or a site serves no requests.
      # Nodes that are down or get no traffic count no failed requests.
      - alert: KaiwaUnavailable
        labels: { severity: page, cause: KaiwaNoNodeReady }
        expr: 'count by (job) (up{job="kaiwa"}) unless max by (job) (kaiwa_ready) == 1'
        for: 2m
        annotations:
          summary: 'No node is ready'
          runbook: docs/operators/runbooks.md#kaiwanonodeready
      - alert: KaiwaUnavailable
        labels: { severity: page, cause: KaiwaShardWithoutLeader }
        expr: 'max by (shard) (kaiwa_raft_has_leader) == 0'
        for: 30s
        annotations:
          summary: 'Shard {{ $labels.shard }} has no leader'
          runbook: docs/operators/runbooks.md#kaiwashardwithoutleader
      - alert: KaiwaUnavailable
        labels: { severity: page, cause: KaiwaSiteNotServing }
        expr: 'kaiwa_site_serving == 0'
        for: 1m
        annotations:
          summary: '{{ $labels.instance }} is fenced, is being promoted or has no lease'
          runbook: docs/operators/runbooks.md#kaiwasitenotserving

      # Valid requests fail.
      - alert: KaiwaRequestErrors
        labels: { severity: page, cause: KaiwaRequestsFailing }
        expr: 'sum by (instance, reason) (rate(kaiwa_requests_failed_total[5m])) > 0.1'
        for: 5m
        annotations:
          summary: 'Valid requests are failing on {{ $labels.instance }}: {{ $labels.reason }}'
          runbook: docs/operators/runbooks.md#kaiwarequestsfailing
      - alert: KaiwaRequestErrors
        labels: { severity: page, cause: KaiwaErrorBudgetBurn }
        expr: '(kaiwa:requests_failed:ratio_rate1h > 0.0144 and kaiwa:requests_failed:ratio_rate5m > 0.0144) or (kaiwa:requests_failed:ratio_rate6h > 0.006 and kaiwa:requests_failed:ratio_rate30m > 0.006)'
        annotations:
          summary: 'Failed requests are exhausting the monthly error budget'
          runbook: docs/operators/runbooks.md#kaiwaerrorbudgetburn
      - alert: KaiwaRequestErrors
        labels: { severity: page, cause: KaiwaEncryptionKeyMissing }
        expr: 'sum by (instance) (kaiwa_data_keys{state="unavailable"}) > 0'
        for: 1m
        annotations:
          summary: '{{ $labels.instance }} cannot decrypt the secrets of some tenants'
          runbook: docs/operators/runbooks.md#kaiwaencryptionkeymissing

      # Messages are acknowledged and delivered late.
      - alert: KaiwaMessagesSlow
        labels: { severity: page, cause: KaiwaLatencyBudgetBurn }
        expr: '(kaiwa:commits_slow:ratio_rate1h > 0.0144 and kaiwa:commits_slow:ratio_rate5m > 0.0144) or (kaiwa:commits_slow:ratio_rate6h > 0.006 and kaiwa:commits_slow:ratio_rate30m > 0.006)'
        annotations:
          summary: 'Slow commits are exhausting the monthly latency budget'
          runbook: docs/operators/runbooks.md#kaiwalatencybudgetburn

      # Customers wait although agents are free.
      - alert: KaiwaCustomersWaiting
        labels: { severity: page, cause: KaiwaQueueStuck }
        expr: 'kaiwa_queue_oldest_wait_seconds > 60 and on (tenant, queue) kaiwa_queue_eligible_free_slots > 0'
        for: 2m
        annotations:
          summary: 'Customers are waiting in {{ $labels.queue }} although agents are available'
          runbook: docs/operators/runbooks.md#kaiwaqueuestuck

      # Website visitors cannot chat.
      - alert: KaiwaVisitorsRefused
        labels: { severity: page, cause: KaiwaAnonymousBudgetExhausted }
        expr: 'sum by (instance, budget) (rate(kaiwa_budget_refusals_total{scope=~"tenant|node"}[5m])) > 0.1'
        for: 5m
        annotations:
          summary: '{{ $labels.instance }} is refusing anonymous visitors: {{ $labels.budget }}'
          runbook: docs/operators/runbooks.md#kaiwaanonymousbudgetexhausted

      # Callers cannot get through.
      - alert: KaiwaCallsFailing
        labels: { severity: page, cause: KaiwaVoiceLineDown }
        expr: 'max by (tenant, line) (kaiwa_voice_line_problem{problem="no_bridge"}) == 1'
        for: 1m
        annotations:
          summary: 'Voice line {{ $labels.line }} of {{ $labels.tenant }} has no bridge that takes calls'
          runbook: docs/operators/runbooks.md#kaiwavoicelinedown
      - alert: KaiwaCallsFailing
        labels: { severity: page, cause: KaiwaVoiceTrunkDown }
        expr: 'max by (tenant, line) (kaiwa_voice_line_problem{problem=~"carrier_unreachable|registration_failed"}) == 1'
        for: 3m
        annotations:
          summary: 'Voice line {{ $labels.line }} of {{ $labels.tenant }} has lost its carrier'
          runbook: docs/operators/runbooks.md#kaiwavoicetrunkdown

      # Data has no intact copy, or its copies differ.
      - alert: KaiwaDataDamaged
        labels: { severity: page, cause: KaiwaArchiveDamaged }
        expr: 'kaiwa_archive_damaged_objects > 0'
        for: 5m
        annotations:
          summary: '{{ $labels.instance }} has no intact copy of {{ $labels.damage }} archive objects'
          runbook: docs/operators/runbooks.md#kaiwaarchivedamaged
      - alert: KaiwaDataDamaged
        labels: { severity: page, cause: KaiwaReplicasDiverged }
        expr: 'increase(kaiwa_raft_divergences_total[10m]) > 0 or (kaiwa_raft_divergences_total unless kaiwa_raft_divergences_total offset 10m) > 0'
        annotations:
          summary: 'Replicas of shard {{ $labels.shard }} have diverged'
          runbook: docs/operators/runbooks.md#kaiwareplicasdiverged

      # Acknowledged writes are missing from the standby site.
      - alert: KaiwaStandbyBehind
        labels: { severity: page, cause: KaiwaStandbyLagHigh }
        expr: 'max by (shard) (kaiwa_site_replication_lag_seconds) > 30'
        for: 2m
        annotations:
          summary: 'The standby site is behind on shard {{ $labels.shard }}'
          runbook: docs/operators/runbooks.md#kaiwastandbylaghigh

  # A ticket needs a response within a day. Each alert collects the causes that call for the same kind of action.
  - name: kaiwa-tickets
    rules:
      # Bring a node, witness or voice bridge back before another one fails.
      - alert: KaiwaRedundancyReduced
        labels: { severity: ticket, cause: KaiwaNodeDown }
        expr: 'up{job="kaiwa"} == 0'
        for: 2m
        annotations:
          summary: '{{ $labels.instance }} is down'
          runbook: docs/operators/runbooks.md#kaiwanodedown
      - alert: KaiwaRedundancyReduced
        labels: { severity: ticket, cause: KaiwaNodeNotReady }
        expr: 'kaiwa_ready == 0 and on (instance) kaiwa_draining == 0'
        for: 5m
        annotations:
          summary: '{{ $labels.instance }} is not ready'
          runbook: docs/operators/runbooks.md#kaiwanodenotready
      - alert: KaiwaRedundancyReduced
        labels: { severity: ticket, cause: KaiwaReplicaClosed }
        expr: 'kaiwa_raft_closed_replicas{reason!~"fenced|promoting"} > 0'
        for: 1m
        annotations:
          summary: 'A replica on {{ $labels.instance }} is closed: {{ $labels.reason }}'
          runbook: docs/operators/runbooks.md#kaiwareplicaclosed
      - alert: KaiwaRedundancyReduced
        labels: { severity: ticket, cause: KaiwaReplicaRepairing }
        expr: 'kaiwa_raft_replica_repairing > 0 or kaiwa_raft_replica_lacks_rows == 1'
        for: 30m
        annotations:
          summary: '{{ $labels.instance }} has been repairing or copying shard {{ $labels.shard }} for 30 minutes'
          runbook: docs/operators/runbooks.md#kaiwareplicarepairing
      - alert: KaiwaRedundancyReduced
        labels: { severity: ticket, cause: KaiwaReplicationLagHigh }
        expr: 'kaiwa_raft_replication_lag_entries > 10000'
        for: 5m
        annotations:
          summary: 'Node {{ $labels.peer }} lags behind on shard {{ $labels.shard }}'
          runbook: docs/operators/runbooks.md#kaiwareplicationlaghigh
      - alert: KaiwaRedundancyReduced
        labels: { severity: ticket, cause: KaiwaCatchUpStalled }
        expr: 'kaiwa_raft_catch_up_replicas > 0 unless on (instance, shard) rate(kaiwa_raft_catch_up_sent_bytes_total[5m]) > 0 unless on () delta(kaiwa_archive_pending_bytes[5m]) < 0'
        for: 15m
        annotations:
          summary: 'A replica of shard {{ $labels.shard }} is not catching up'
          runbook: docs/operators/runbooks.md#kaiwacatchupstalled
      - alert: KaiwaRedundancyReduced
        labels: { severity: ticket, cause: KaiwaClockSkew }
        expr: 'abs(kaiwa_raft_clock_skew_seconds) > 0.5'
        for: 2m
        annotations:
          summary: 'The clock of {{ $labels.instance }} is skewed'
          runbook: docs/operators/runbooks.md#kaiwaclockskew
      - alert: KaiwaRedundancyReduced
        labels: { severity: ticket, cause: KaiwaWitnessUnreachable }
        expr: 'kaiwa_site_witness_reachable == 0'
        for: 5m
        annotations:
          summary: '{{ $labels.instance }} cannot reach the witness'
          runbook: docs/operators/runbooks.md#kaiwawitnessunreachable
      - alert: KaiwaRedundancyReduced
        labels: { severity: ticket, cause: KaiwaVoiceBridgeDown }
        expr: 'max by (tenant, line) (kaiwa_voice_bridges{state=~"down|impaired"}) > 0'
        for: 5m
        annotations:
          summary: 'A bridge of voice line {{ $labels.line }} of {{ $labels.tenant }} has failed'
          runbook: docs/operators/runbooks.md#kaiwavoicebridgedown

      # Check, enlarge or replace a disk.
      # Damage is often found during startup, before the first scrape. The counter may then have the same value as before the restart.
      - alert: KaiwaDiskProblem
        labels: { severity: ticket, cause: KaiwaStorageRepaired }
        expr: 'increase(kaiwa_storage_repairs_total[1h]) > 0 or (kaiwa_storage_repairs_total and on (instance) time() - process_start_time_seconds < 3600) > 0'
        annotations:
          summary: 'Check the disk of {{ $labels.instance }}, which had damaged files: {{ $labels.part }}'
          runbook: docs/operators/runbooks.md#kaiwastoragerepaired
      - alert: KaiwaDiskProblem
        labels: { severity: ticket, cause: KaiwaDataCorruption }
        expr: 'increase(kaiwa_storage_corruptions_total[5m]) > 0 or (kaiwa_storage_corruptions_total unless kaiwa_storage_corruptions_total offset 5m) > 0'
        annotations:
          summary: 'Corrupt data files on {{ $labels.instance }}'
          runbook: docs/operators/runbooks.md#kaiwadatacorruption
      - alert: KaiwaDiskProblem
        labels: { severity: ticket, cause: KaiwaStorageErrors }
        expr: 'increase(kaiwa_storage_errors_total[5m]) > 0 or (kaiwa_storage_errors_total unless kaiwa_storage_errors_total offset 5m) > 0'
        annotations:
          summary: 'Storage errors on {{ $labels.instance }}'
          runbook: docs/operators/runbooks.md#kaiwastorageerrors
      - alert: KaiwaDiskProblem
        labels: { severity: ticket, cause: KaiwaDiskFillingUp }
        expr: 'predict_linear(kaiwa_storage_free_bytes[1h], 4 * 3600) < 0'
        for: 10m
        annotations:
          summary: 'The disk of {{ $labels.instance }} will be full within four hours'
          runbook: docs/operators/runbooks.md#kaiwadiskfillingup
      - alert: KaiwaDiskProblem
        labels: { severity: ticket, cause: KaiwaCompactionFailing }
        expr: 'kaiwa_storage_compaction_failing > 0'
        for: 1h
        annotations:
          summary: '{{ $labels.instance }} cannot compact its key-value store'
          runbook: docs/operators/runbooks.md#kaiwacompactionfailing

      # Get backups working again.
      # Fires 26 hours after the last success, which suits daily backups, or after 2 hours if there has been none.
      - alert: KaiwaBackupProblem
        labels: { severity: ticket, cause: KaiwaBackupTooOld }
        expr: >-
          max by (job) (kaiwa_ready)
          unless time() - max by (job) (kaiwa_backup_last_run_timestamp_seconds{outcome="ok"}) < 86400
        for: 2h
        annotations:
          summary: 'The cluster has never been backed up, or not for 26 hours'
          runbook: docs/operators/runbooks.md#kaiwabackuptooold
      - alert: KaiwaBackupProblem
        labels: { severity: ticket, cause: KaiwaBackupFailing }
        expr: >-
          max by (job) (kaiwa_backup_last_run_timestamp_seconds{outcome="failed"})
          unless max by (job) (kaiwa_backup_last_run_timestamp_seconds{outcome="ok"})
            > max by (job) (kaiwa_backup_last_run_timestamp_seconds{outcome="failed"})
        for: 5m
        annotations:
          summary: 'The last backup failed'
          runbook: docs/operators/runbooks.md#kaiwabackupfailing
      - alert: KaiwaBackupProblem
        labels: { severity: ticket, cause: KaiwaLogArchiveLagHigh }
        expr: 'max by (job) (kaiwa_log_archive_lag_seconds) > 600'
        for: 5m
        annotations:
          summary: 'The archived log is more than 10 minutes behind'
          runbook: docs/operators/runbooks.md#kaiwalogarchivelaghigh
      - alert: KaiwaBackupProblem
        labels: { severity: ticket, cause: KaiwaLogArchiveGap }
        expr: >-
          (
            max by (job) (kaiwa_log_archive_last_gap_timestamp_seconds) > 0
            unless max by (job) (kaiwa_backup_last_run_timestamp_seconds{outcome="ok"})
              > max by (job) (kaiwa_log_archive_last_gap_timestamp_seconds)
          )
          or sum by (job) (increase(kaiwa_log_archive_unpreserved_objects_total[1h])) > 0
        for: 5m
        annotations:
          summary: 'The backup location lacks data for point-in-time restore'
          runbook: docs/operators/runbooks.md#kaiwalogarchivegap

      # Add capacity or reduce the load.
      - alert: KaiwaOverloaded
        labels: { severity: ticket, cause: KaiwaFrequentLeaderChanges }
        expr: 'increase(kaiwa_raft_leader_changes_total[15m]) >= 6'
        for: 5m
        annotations:
          summary: 'The leader of shard {{ $labels.shard }} changes frequently'
          runbook: docs/operators/runbooks.md#kaiwafrequentleaderchanges
      - alert: KaiwaOverloaded
        labels: { severity: ticket, cause: KaiwaRoutingLatencyHigh }
        expr: '1 - sum(rate(kaiwa_assign_duration_seconds_bucket{le="0.01"}[1h])) / sum(rate(kaiwa_assign_duration_seconds_count[1h])) > 0.01 and 1 - sum(rate(kaiwa_assign_duration_seconds_bucket{le="0.01"}[5m])) / sum(rate(kaiwa_assign_duration_seconds_count[5m])) > 0.01'
        annotations:
          summary: 'More than 1% of routing decisions take longer than 10 ms'
          runbook: docs/operators/runbooks.md#kaiwaroutinglatencyhigh
      - alert: KaiwaOverloaded
        labels: { severity: ticket, cause: KaiwaTenantThrottled }
        expr: 'max by (tenant) (kaiwa_tenant_throttle_limit) > 0'
        for: 5m
        annotations:
          summary: 'Tenant {{ $labels.tenant }} has been throttled for 5 minutes'
          runbook: docs/operators/runbooks.md#kaiwatenantthrottled
      - alert: KaiwaOverloaded
        labels: { severity: ticket, cause: KaiwaFileDescriptorsLow }
        expr: 'process_open_fds{job="kaiwa"} / process_max_fds{job="kaiwa"} > 0.8'
        for: 10m
        annotations:
          summary: '{{ $labels.instance }} is running out of file descriptors'
          runbook: docs/operators/runbooks.md#kaiwafiledescriptorslow
      # The threshold is twice the time limit of a job.
      - alert: KaiwaOverloaded
        labels: { severity: ticket, cause: KaiwaPlanningJobsDelayed }
        expr: 'kaiwa_workforce_oldest_job_age_seconds > 3600'
        for: 5m
        annotations:
          summary: 'A planning job on {{ $labels.instance }} has been pending for over an hour'
          runbook: docs/operators/runbooks.md#kaiwaplanningjobsdelayed
      - alert: KaiwaOverloaded
        labels: { severity: ticket, cause: KaiwaVoiceBridgeFull }
        expr: 'sum by (tenant, line) (increase(kaiwa_voice_bridge_events_total{event="busy"}[10m])) > 0'
        annotations:
          summary: 'A bridge of voice line {{ $labels.line }} of {{ $labels.tenant }} rejects calls as busy'
          runbook: docs/operators/runbooks.md#kaiwavoicebridgefull
      - alert: KaiwaOverloaded
        labels: { severity: ticket, cause: KaiwaVoiceAudioLate }
        expr: 'sum by (tenant, line) (increase(kaiwa_voice_bridge_events_total{event="late_frames"}[5m])) > 100'
        for: 10m
        annotations:
          summary: 'Audio on voice line {{ $labels.line }} of {{ $labels.tenant }} is choppy'
          runbook: docs/operators/runbooks.md#kaiwavoiceaudiolate

      # Renew a certificate, correct a setting or finish an operation.
      - alert: KaiwaMaintenanceDue
        labels: { severity: ticket, cause: KaiwaCertificateExpiring }
        expr: 'kaiwa_tls_cert_not_after_timestamp_seconds - time() < 30 * 86400'
        for: 1h
        annotations:
          summary: 'The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}'
          runbook: docs/operators/runbooks.md#kaiwacertificateexpiring
      - alert: KaiwaMaintenanceDue
        labels: { severity: ticket, cause: KaiwaSecretsNotEncrypted }
        expr: 'max(kaiwa_data_keys{state="unwrapped"}) > 0'
        for: 15m
        annotations:
          summary: 'The secrets of some tenants are not protected by an encryption key'
          runbook: docs/operators/runbooks.md#kaiwasecretsnotencrypted
      - alert: KaiwaMaintenanceDue
        labels: { severity: ticket, cause: KaiwaWebSocketsBlocked }
        expr: 'sum by (job) (kaiwa_connections{transport="http"}) > 10 and sum by (job) (kaiwa_connections{transport="http"}) / sum by (job) (kaiwa_connections) > 0.5'
        for: 15m
        annotations:
          summary: 'Most clients cannot use WebSockets'
          runbook: docs/operators/runbooks.md#kaiwawebsocketsblocked
      - alert: KaiwaMaintenanceDue
        labels: { severity: ticket, cause: KaiwaVersionMismatch }
        expr: 'count(count by (version, commit) (kaiwa_build_info)) > 1'
        for: 4h
        annotations:
          summary: 'Nodes are running different builds'
          runbook: docs/operators/runbooks.md#kaiwaversionmismatch
      - alert: KaiwaMaintenanceDue
        labels: { severity: ticket, cause: KaiwaNodeLeftDraining }
        expr: 'kaiwa_draining == 1'
        for: 1h
        annotations:
          summary: '{{ $labels.instance }} has been draining for an hour'
          runbook: docs/operators/runbooks.md#kaiwanodeleftdraining
      - alert: KaiwaMaintenanceDue
        labels: { severity: ticket, cause: KaiwaTenantMoveStuck }
        expr: 'max(kaiwa_tenant_move_age_seconds) > 1800'
        for: 1m
        annotations:
          summary: 'A tenant move has been running for 30 minutes'
          runbook: docs/operators/runbooks.md#kaiwatenantmovestuck
      - alert: KaiwaMaintenanceDue
        labels: { severity: ticket, cause: KaiwaShardsPending }
        expr: 'max(kaiwa_shards_pending) > 0'
        for: 10m
        annotations:
          summary: 'New shards have not become ready for 10 minutes'
          runbook: docs/operators/runbooks.md#kaiwashardspending
      - alert: KaiwaMaintenanceDue
        labels: { severity: ticket, cause: KaiwaDivergedDataKept }
        expr: 'kaiwa_site_diverged_directories > 0'
        for: 12h
        annotations:
          summary: '{{ $labels.instance }} still has its data from before a rejoin'
          runbook: docs/operators/runbooks.md#kaiwadivergeddatakept

      # Repair the store behind the archive, the search index or the export.
      # The threshold is three times the default of `archive.seal_after_s`. Change them together.
      - alert: KaiwaHistoryBehind
        labels: { severity: ticket, cause: KaiwaArchiveLagHigh }
        expr: 'kaiwa_archive_unsealed_age_seconds > 10800'
        for: 5m
        annotations:
          summary: '{{ $labels.instance }} is not sealing closed conversations'
          runbook: docs/operators/runbooks.md#kaiwaarchivelaghigh
      - alert: KaiwaHistoryBehind
        labels: { severity: ticket, cause: KaiwaArchiveStoreFailing }
        expr: 'sum by (instance) (increase(kaiwa_archive_store_requests_total{outcome="unavailable"}[5m])) > 0'
        for: 10m
        annotations:
          summary: '{{ $labels.instance }} cannot use the directory or bucket of the archive'
          runbook: docs/operators/runbooks.md#kaiwaarchivestorefailing
      - alert: KaiwaHistoryBehind
        labels: { severity: ticket, cause: KaiwaArchiveErrors }
        expr: 'sum by (instance, step) (increase(kaiwa_archive_errors_total[10m])) > 0'
        for: 30m
        annotations:
          summary: 'Archive maintenance keeps failing on {{ $labels.instance }}: {{ $labels.step }}'
          runbook: docs/operators/runbooks.md#kaiwaarchiveerrors
      - alert: KaiwaHistoryBehind
        labels: { severity: ticket, cause: KaiwaIndexLagHigh }
        expr: 'kaiwa_index_lag_seconds > 300'
        for: 5m
        annotations:
          summary: 'The search index of {{ $labels.tenant }} is behind on {{ $labels.instance }}'
          runbook: docs/operators/runbooks.md#kaiwaindexlaghigh
      - alert: KaiwaHistoryBehind
        labels: { severity: ticket, cause: KaiwaIndexErrors }
        expr: 'sum by (instance, op) (increase(kaiwa_index_errors_total[10m])) > 0'
        for: 15m
        annotations:
          summary: 'The search index keeps failing on {{ $labels.instance }}: {{ $labels.op }}'
          runbook: docs/operators/runbooks.md#kaiwaindexerrors
      # The threshold is three times the default of `analytics.interval_s`. Change them together.
      - alert: KaiwaHistoryBehind
        labels: { severity: ticket, cause: KaiwaAnalyticsExportLagHigh }
        expr: 'kaiwa_analytics_export_lag_seconds > 10800'
        for: 5m
        annotations:
          summary: 'The Parquet export on {{ $labels.instance }} is behind'
          runbook: docs/operators/runbooks.md#kaiwaanalyticsexportlaghigh

      # Check an external service and its credentials.
      - alert: KaiwaIntegrationFailing
        labels: { severity: ticket, cause: KaiwaMailboxFailing }
        expr: 'max by (tenant, mailbox, direction) (kaiwa_mailbox_failing) > 0'
        for: 10m
        annotations:
          summary: 'The mailbox {{ $labels.mailbox }} of {{ $labels.tenant }} is not {{ $labels.direction }} email'
          runbook: docs/operators/runbooks.md#kaiwamailboxfailing
      - alert: KaiwaIntegrationFailing
        labels: { severity: ticket, cause: KaiwaChannelFailing }
        expr: 'max by (tenant, account) (kaiwa_channel_failing) > 0'
        for: 10m
        annotations:
          summary: 'The messaging account {{ $labels.account }} of {{ $labels.tenant }} is failing'
          runbook: docs/operators/runbooks.md#kaiwachannelfailing
      # Customers cause single failures, for example with a file that is too large.
      - alert: KaiwaIntegrationFailing
        labels: { severity: ticket, cause: KaiwaMediaDownloadsFailing }
        expr: 'sum by (instance) (increase(kaiwa_media_downloads_total{outcome!="stored"}[15m])) > 10'
        for: 15m
        annotations:
          summary: '{{ $labels.instance }} cannot download the files that customers send'
          runbook: docs/operators/runbooks.md#kaiwamediadownloadsfailing
      - alert: KaiwaIntegrationFailing
        labels: { severity: ticket, cause: KaiwaWebhookLagHigh }
        expr: 'kaiwa_webhook_lag_seconds > 3600'
        for: 5m
        annotations:
          summary: 'A webhook of {{ $labels.tenant }} is more than an hour behind'
          runbook: docs/operators/runbooks.md#kaiwawebhooklaghigh
      - alert: KaiwaIntegrationFailing
        labels: { severity: ticket, cause: KaiwaStreamLagHigh }
        expr: 'kaiwa_stream_lag_seconds > 3600'
        for: 5m
        annotations:
          summary: 'A stream of {{ $labels.tenant }} is more than an hour behind'
          runbook: docs/operators/runbooks.md#kaiwastreamlaghigh
      - alert: KaiwaIntegrationFailing
        labels: { severity: ticket, cause: KaiwaEventsUndelivered }
        expr: 'sum by (instance, reason) (increase(kaiwa_events_undelivered_total[1h])) > 0'
        annotations:
          summary: '{{ $labels.instance }} gave up on delivering events: {{ $labels.reason }}'
          runbook: docs/operators/runbooks.md#kaiwaeventsundelivered
      - alert: KaiwaIntegrationFailing
        labels: { severity: ticket, cause: KaiwaOAuthTokenFetchFailing }
        expr: 'sum(increase(kaiwa_oauth_token_fetches_total{outcome="failed"}[15m])) > 0'
        for: 20m
        annotations:
          summary: 'Access tokens for an external system cannot be obtained'
          runbook: docs/operators/runbooks.md#kaiwaoauthtokenfetchfailing
      - alert: KaiwaIntegrationFailing
        labels: { severity: ticket, cause: KaiwaAccountEmailFailing }
        expr: 'sum by (instance) (increase(kaiwa_account_emails_total{outcome="failed"}[1h])) > 0'
        annotations:
          summary: '{{ $labels.instance }} failed to send invitation or password reset emails'
          runbook: docs/operators/runbooks.md#kaiwaaccountemailfailing
      - alert: KaiwaIntegrationFailing
        labels: { severity: ticket, cause: KaiwaEffectsSkipped }
        expr: 'sum by (instance, kind) (increase(kaiwa_effects_skipped_total[1h])) > 0 or label_replace(sum by (instance) (increase(kaiwa_llm_requests_total{outcome="failed"}[10m])) > 5, "kind", "assistant", "instance", ".*")'
        annotations:
          summary: '{{ $labels.instance }} skipped failed {{ $labels.kind }} tasks'
          runbook: docs/operators/runbooks.md#kaiwaeffectsskipped
      - alert: KaiwaIntegrationFailing
        labels: { severity: ticket, cause: KaiwaAiToolsFailing }
        expr: 'sum by (instance) (increase(kaiwa_ai_agent_tool_calls_total{outcome=~"failed|unknown"}[10m])) > 5'
        annotations:
          summary: 'Tools of AI agents are failing on {{ $labels.instance }}'
          runbook: docs/operators/runbooks.md#kaiwaaitoolsfailing
      - alert: KaiwaIntegrationFailing
        labels: { severity: ticket, cause: KaiwaEmbeddingModelDown }
        expr: 'kaiwa_embedding_model_up == 0'
        for: 15m
        annotations:
          summary: 'The embedding model is unavailable on {{ $labels.instance }}'
          runbook: docs/operators/runbooks.md#kaiwaembeddingmodeldown
      - alert: KaiwaIntegrationFailing
        labels: { severity: ticket, cause: KaiwaSpeechFailing }
        expr: '(sum by (operation) (increase(kaiwa_speech_requests_total{outcome="failed"}[10m])) > 2) / sum by (operation) (increase(kaiwa_speech_requests_total[10m])) > 0.2'
        for: 5m
        annotations:
          summary: 'Speech requests ({{ $labels.operation }}) are failing'
          runbook: docs/operators/runbooks.md#kaiwaspeechfailing
      - alert: KaiwaIntegrationFailing
        labels: { severity: ticket, cause: KaiwaVoiceRecordingsLost }
        expr: 'sum by (tenant, line) (increase(kaiwa_voice_bridge_events_total{event="recordings_lost"}[30m])) > 0'
        annotations:
          summary: 'Voice line {{ $labels.line }} of {{ $labels.tenant }} lost recorded audio'
          runbook: docs/operators/runbooks.md#kaiwavoicerecordingslost

      # Tell the tenant's administrators about their staffing, rules or quotas.
      - alert: KaiwaTenantProblem
        labels: { severity: ticket, cause: KaiwaQueueWithoutAgents }
        expr: 'sum by (tenant, queue) (kaiwa_queue_unassigned{mode="live"}) > 0 and on (tenant, queue) kaiwa_queue_agents{state="available"} == 0'
        for: 5m
        annotations:
          summary: 'No agents are available for {{ $labels.queue }}'
          runbook: docs/operators/runbooks.md#kaiwaqueuewithoutagents
      # Three days allow for a weekend. Adjust the threshold to your response time target.
      - alert: KaiwaTenantProblem
        labels: { severity: ticket, cause: KaiwaBacklogAging }
        expr: 'max by (tenant, queue) (kaiwa_queue_backlog_age_seconds) > 3 * 86400'
        for: 1h
        annotations:
          summary: 'Email or messages older than three days are unassigned in {{ $labels.queue }}'
          runbook: docs/operators/runbooks.md#kaiwabacklogaging
      - alert: KaiwaTenantProblem
        labels: { severity: ticket, cause: KaiwaSlaAttainmentLow }
        expr: '(sum by (tenant, policy, metric) (increase(kaiwa_sla_results_total{result="breached"}[1h])) >= 5) / sum by (tenant, policy, metric) (increase(kaiwa_sla_results_total[1h])) > 0.2'
        for: 15m
        annotations:
          summary: '{{ $labels.tenant }} meets less than 80% of the {{ $labels.metric }} targets of {{ $labels.policy }}'
          runbook: docs/operators/runbooks.md#kaiwaslaattainmentlow
      - alert: KaiwaTenantProblem
        labels: { severity: ticket, cause: KaiwaAutomationFailing }
        expr: >-
          sum by (tenant) (increase(kaiwa_automation_runs_total{outcome="failed"}[15m])) > 10
          or sum by (instance) (increase(kaiwa_automation_errors_total[15m])) > 20
          or sum by (instance) (increase(kaiwa_automation_triggers_total{timing!="on_time"}[5m])) > 0
        for: 10m
        annotations:
          summary: 'Automation rules of {{ $labels.tenant }}{{ $labels.instance }} fail or run late'
          runbook: docs/operators/runbooks.md#kaiwaautomationfailing
      - alert: KaiwaTenantProblem
        labels: { severity: ticket, cause: KaiwaIvrFailing }
        expr: 'sum(increase(kaiwa_voice_events_total{event="ivr_failed"}[10m])) > 2'
        annotations:
          summary: 'IVR flows are failing'
          runbook: docs/operators/runbooks.md#kaiwaivrfailing
      - alert: KaiwaTenantProblem
        labels: { severity: ticket, cause: KaiwaQuotaReached }
        expr: 'sum(increase(kaiwa_quota_rejections_total[15m])) > 10'
        annotations:
          summary: 'Requests are rejected because a tenant has reached a quota'
          runbook: docs/operators/runbooks.md#kaiwaquotareached

      # Find the source, and block it if it is an attack.
      - alert: KaiwaSuspiciousActivity
        labels: { severity: ticket, cause: KaiwaAuthFailuresHigh }
        expr: 'sum by (reason) (rate(kaiwa_auth_failures_total[5m])) > 10'
        for: 5m
        annotations:
          summary: 'High rate of authentication failures: {{ $labels.reason }}'
          runbook: docs/operators/runbooks.md#kaiwaauthfailureshigh
      - alert: KaiwaSuspiciousActivity
        labels: { severity: ticket, cause: KaiwaSignInFailuresHigh }
        expr: 'sum(rate(kaiwa_sign_in_attempts_total{outcome=~"failure|throttled"}[5m])) > 1'
        for: 5m
        annotations:
          summary: 'Many sign-in attempts are failing'
          runbook: docs/operators/runbooks.md#kaiwasigninfailureshigh
      - alert: KaiwaSuspiciousActivity
        labels: { severity: ticket, cause: KaiwaEgressRefused }
        expr: 'sum(increase(kaiwa_egress_refused_total[1h])) > 0'
        annotations:
          summary: 'A tenant uses an address that is not allowed'
          runbook: docs/operators/runbooks.md#kaiwaegressrefused
      - alert: KaiwaSuspiciousActivity
        labels: { severity: ticket, cause: KaiwaBlockedDialAttempts }
        expr: 'sum(increase(kaiwa_voice_events_total{event="outbound_blocked"}[10m])) > 20'
        annotations:
          summary: 'Many calls to forbidden destinations were attempted'
          runbook: docs/operators/runbooks.md#kaiwablockeddialattempts

      # Save the logs and report a bug.
      - alert: KaiwaInternalError
        labels: { severity: ticket, cause: KaiwaInvariantViolated }
        expr: 'increase(kaiwa_invariant_violations_total[10m]) > 0 or (kaiwa_invariant_violations_total unless kaiwa_invariant_violations_total offset 10m) > 0'
        annotations:
          summary: 'An agent exceeded their capacity, or a conversation had two assignees'
          runbook: docs/operators/runbooks.md#kaiwainvariantviolated
      - alert: KaiwaInternalError
        labels: { severity: ticket, cause: KaiwaWorkerFailing }
        expr: 'sum by (instance, worker) (kaiwa_workers_failing) > 0 or sum by (instance, worker) (increase(kaiwa_worker_restarts_total[1h])) > 4'
        for: 1m
        annotations:
          summary: 'Worker {{ $labels.worker }} keeps failing on {{ $labels.instance }}'
          runbook: docs/operators/runbooks.md#kaiwaworkerfailing
      - alert: KaiwaInternalError
        labels: { severity: ticket, cause: KaiwaActorsRestarting }
        expr: 'sum by (instance, actor_type) (increase(kaiwa_actor_restarts_total[5m])) > 5 or sum by (instance, actor_type) (kaiwa_actor_restarts_total unless kaiwa_actor_restarts_total offset 5m) > 5'
        annotations:
          summary: '{{ $labels.actor_type }} actors keep restarting on {{ $labels.instance }}'
          runbook: docs/operators/runbooks.md#kaiwaactorsrestarting
      # Commands that were in flight when their tenant was deleted cannot be decrypted, which is harmless.
      - alert: KaiwaInternalError
        labels: { severity: ticket, cause: KaiwaCommandsUndecryptable }
        expr: 'increase(kaiwa_commands_undecryptable_total[10m]) > 0 unless on () increase(kaiwa_tenants_deleted_total[1h]) > 0'
        for: 2m
        annotations:
          summary: '{{ $labels.instance }} rejected commands that it could not decrypt'
          runbook: docs/operators/runbooks.md#kaiwacommandsundecryptable
      - alert: KaiwaInternalError
        labels: { severity: ticket, cause: KaiwaPlanningJobsFailing }
        expr: 'sum by (instance, kind) (increase(kaiwa_workforce_jobs_total{outcome="failed"}[30m])) > 0'
        for: 1m
        annotations:
          summary: 'A {{ $labels.kind }} job failed on {{ $labels.instance }}'
          runbook: docs/operators/runbooks.md#kaiwaplanningjobsfailing

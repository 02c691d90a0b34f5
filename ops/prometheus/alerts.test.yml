# promtool test rules ops/prometheus/alerts.test.yml
rule_files: [alerts.yml]
# Prometheus's default. Every test evaluates every rule at each step, so a shorter interval multiplies the run time.
evaluation_interval: 1m

tests:
  - name: losing quorum fires an alert that resolves when quorum returns
    interval: 15s
    input_series:
      # At first only the partitioned node reports no leader. Then both nodes do.
      - { series: 'kaiwa_raft_has_leader{shard="1", instance="a"}', values: '1x8 0x8 1x8' }
      - { series: 'kaiwa_raft_has_leader{shard="1", instance="b"}', values: '0x16 1x8' }
    alert_rule_test:
      - { eval_time: 2m, alertname: KaiwaUnavailable }
      - eval_time: 4m
        alertname: KaiwaUnavailable
        exp_alerts:
          - exp_labels: { shard: "1", severity: page, cause: KaiwaShardWithoutLeader }
            exp_annotations:
              summary: Shard 1 has no leader
              runbook: docs/operators/runbooks.md#kaiwashardwithoutleader
      - { eval_time: 6m, alertname: KaiwaUnavailable }

  - name: a forgotten drain fires an alert until it is canceled
    interval: 1m
    input_series:
      - { series: 'kaiwa_draining{instance="a"}', values: '1x62 0x3' }
    alert_rule_test:
      - { eval_time: 59m, alertname: KaiwaMaintenanceDue }
      - eval_time: 61m
        alertname: KaiwaMaintenanceDue
        exp_alerts:
          - exp_labels: { instance: a, severity: ticket, cause: KaiwaNodeLeftDraining }
            exp_annotations:
              summary: a has been draining for an hour
              runbook: docs/operators/runbooks.md#kaiwanodeleftdraining
      - { eval_time: 64m, alertname: KaiwaMaintenanceDue }

  - name: a counter whose series starts with its first event fires an alert
    interval: 15s
    input_series:
      - { series: 'kaiwa_storage_errors_total{instance="a", op="append", kind="other"}', values: '_x8 1x40' }
      - { series: 'kaiwa_actor_restarts_total{instance="a", actor_type="agent", reason="panic"}', values: '_x8 6x40' }
    alert_rule_test:
      - { eval_time: 1m30s, alertname: KaiwaDiskProblem }
      - eval_time: 3m
        alertname: KaiwaDiskProblem
        exp_alerts:
          - exp_labels: { instance: a, op: append, kind: other, severity: ticket, cause: KaiwaStorageErrors }
            exp_annotations:
              summary: Storage errors on a
              runbook: docs/operators/runbooks.md#kaiwastorageerrors
      - eval_time: 3m
        alertname: KaiwaInternalError
        exp_alerts:
          - exp_labels: { instance: a, actor_type: agent, severity: ticket, cause: KaiwaActorsRestarting }
            exp_annotations:
              summary: agent actors keep restarting on a
              runbook: docs/operators/runbooks.md#kaiwaactorsrestarting
      - { eval_time: 9m, alertname: KaiwaDiskProblem }

  - name: a skipped effect or repeated LLM failures fire an alert, but a single LLM failure does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_effects_skipped_total{instance="a", kind="survey"}', values: '0x9 1x70' }
      - { series: 'kaiwa_llm_requests_total{instance="b", outcome="failed"}', values: '0x5 3 6 9x72' }
      - { series: 'kaiwa_llm_requests_total{instance="c", outcome="failed"}', values: '0x5 1x74' }
    alert_rule_test:
      - { eval_time: 5m, alertname: KaiwaIntegrationFailing }
      - eval_time: 12m
        alertname: KaiwaIntegrationFailing
        exp_alerts:
          - exp_labels: { instance: a, kind: survey, severity: ticket, cause: KaiwaEffectsSkipped }
            exp_annotations:
              summary: a skipped failed survey tasks
              runbook: docs/operators/runbooks.md#kaiwaeffectsskipped
          - exp_labels: { instance: b, kind: assistant, severity: ticket, cause: KaiwaEffectsSkipped }
            exp_annotations:
              summary: b skipped failed assistant tasks
              runbook: docs/operators/runbooks.md#kaiwaeffectsskipped
      - { eval_time: 75m, alertname: KaiwaIntegrationFailing }

  - name: a failing mailbox fires an alert across a change of leader, but a short outage does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_mailbox_failing{instance="a", tenant="shop", mailbox="support", direction="receiving"}', values: '1x6 stale' }
      - { series: 'kaiwa_mailbox_failing{instance="b", tenant="shop", mailbox="support", direction="receiving"}', values: '_x6 1x8 0x10' }
      - { series: 'kaiwa_mailbox_failing{instance="b", tenant="shop", mailbox="support", direction="sending"}', values: '0x8 1x5 0x10' }
    alert_rule_test:
      - { eval_time: 9m, alertname: KaiwaIntegrationFailing }
      - eval_time: 12m
        alertname: KaiwaIntegrationFailing
        exp_alerts:
          - exp_labels: { tenant: shop, mailbox: support, direction: receiving, severity: ticket, cause: KaiwaMailboxFailing }
            exp_annotations:
              summary: The mailbox support of shop is not receiving email
              runbook: docs/operators/runbooks.md#kaiwamailboxfailing
      - { eval_time: 20m, alertname: KaiwaIntegrationFailing }

  - name: a failing messaging account fires an alert across a change of leader
    interval: 1m
    input_series:
      - { series: 'kaiwa_channel_failing{instance="a", tenant="shop", account="line"}', values: '1x6 stale' }
      - { series: 'kaiwa_channel_failing{instance="b", tenant="shop", account="line"}', values: '_x6 1x8 0x10' }
    alert_rule_test:
      - { eval_time: 9m, alertname: KaiwaIntegrationFailing }
      - eval_time: 12m
        alertname: KaiwaIntegrationFailing
        exp_alerts:
          - exp_labels: { tenant: shop, account: line, severity: ticket, cause: KaiwaChannelFailing }
            exp_annotations:
              summary: The messaging account line of shop is failing
              runbook: docs/operators/runbooks.md#kaiwachannelfailing
      - { eval_time: 20m, alertname: KaiwaIntegrationFailing }

  - name: a long tenant move fires an alert
    interval: 1m
    input_series:
      - { series: 'kaiwa_tenant_move_age_seconds{instance="a"}', values: '0+60x40 0x9' }
    alert_rule_test:
      - { eval_time: 25m, alertname: KaiwaMaintenanceDue }
      - eval_time: 35m
        alertname: KaiwaMaintenanceDue
        exp_alerts:
          - exp_labels: { severity: ticket, cause: KaiwaTenantMoveStuck }
            exp_annotations:
              summary: A tenant move has been running for 30 minutes
              runbook: docs/operators/runbooks.md#kaiwatenantmovestuck
      - { eval_time: 45m, alertname: KaiwaMaintenanceDue }

  - name: a shard that stays pending fires an alert
    interval: 1m
    input_series:
      - { series: 'kaiwa_shards_pending{instance="a"}', values: '2x1 0x2 2x19 0x9' }
    alert_rule_test:
      - { eval_time: 12m, alertname: KaiwaMaintenanceDue }
      - eval_time: 20m
        alertname: KaiwaMaintenanceDue
        exp_alerts:
          - exp_labels: { severity: ticket, cause: KaiwaShardsPending }
            exp_annotations:
              summary: New shards have not become ready for 10 minutes
              runbook: docs/operators/runbooks.md#kaiwashardspending
      - { eval_time: 30m, alertname: KaiwaMaintenanceDue }

  - name: lasting throttling fires an alert
    interval: 1m
    input_series:
      - { series: 'kaiwa_tenant_throttle_limit{instance="a", tenant="shop"}', values: '500x9 stale' }
    alert_rule_test:
      - { eval_time: 3m, alertname: KaiwaOverloaded }
      - eval_time: 8m
        alertname: KaiwaOverloaded
        exp_alerts:
          - exp_labels: { tenant: shop, severity: ticket, cause: KaiwaTenantThrottled }
            exp_annotations:
              summary: Tenant shop has been throttled for 5 minutes
              runbook: docs/operators/runbooks.md#kaiwatenantthrottled
      - { eval_time: 12m, alertname: KaiwaOverloaded }

  - name: repeated worker failures fire an alert, but a single restart does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_workers_failing{instance="a", worker="placement"}', values: '0x2 1x5 0x60' }
      - { series: 'kaiwa_worker_restarts_total{instance="a", worker="lmtp"}', values: '0x9 1x9 2x9 3x9 4x9 5x9 6x9' }
      - { series: 'kaiwa_worker_restarts_total{instance="a", worker="announce"}', values: '0x9 1x59' }
    alert_rule_test:
      - { eval_time: 2m, alertname: KaiwaInternalError }
      - eval_time: 6m
        alertname: KaiwaInternalError
        exp_alerts:
          - exp_labels: { instance: a, worker: placement, severity: ticket, cause: KaiwaWorkerFailing }
            exp_annotations:
              summary: Worker placement keeps failing on a
              runbook: docs/operators/runbooks.md#kaiwaworkerfailing
      - { eval_time: 15m, alertname: KaiwaInternalError }
      - eval_time: 55m
        alertname: KaiwaInternalError
        exp_alerts:
          - exp_labels: { instance: a, worker: lmtp, severity: ticket, cause: KaiwaWorkerFailing }
            exp_annotations:
              summary: Worker lmtp keeps failing on a
              runbook: docs/operators/runbooks.md#kaiwaworkerfailing

  - name: a long wait fires an alert only if agents have free capacity
    interval: 30s
    input_series:
      - { series: 'kaiwa_queue_oldest_wait_seconds{tenant="shop", queue="sales"}', values: '0+30x20' }
      - { series: 'kaiwa_queue_eligible_free_slots{tenant="shop", queue="sales"}', values: '2x20' }
      - { series: 'kaiwa_queue_oldest_wait_seconds{tenant="shop", queue="billing"}', values: '0+30x20' }
      - { series: 'kaiwa_queue_eligible_free_slots{tenant="shop", queue="billing"}', values: '0x20' }
    alert_rule_test:
      - eval_time: 5m
        alertname: KaiwaCustomersWaiting
        exp_alerts:
          - exp_labels: { tenant: shop, queue: sales, severity: page, cause: KaiwaQueueStuck }
            exp_annotations:
              summary: Customers are waiting in sales although agents are available
              runbook: docs/operators/runbooks.md#kaiwaqueuestuck

  - name: without agents, a chat fires an alert within minutes, but email only after three days
    interval: 1m
    input_series:
      - { series: 'kaiwa_queue_agents{tenant="shop", queue="sales", state="available"}', values: '0x70' }
      - { series: 'kaiwa_queue_depth{tenant="shop", queue="sales", priority="5"}', values: '40x10 41x59' }
      - { series: 'kaiwa_queue_unassigned{tenant="shop", queue="sales", mode="asynchronous"}', values: '40x70' }
      - { series: 'kaiwa_queue_unassigned{tenant="shop", queue="sales", mode="live"}', values: '0x10 1x19 0x39' }
      - { series: 'kaiwa_queue_backlog_age_seconds{tenant="shop", queue="sales"}', values: '259200+60x65 0x4' }
      - { series: 'kaiwa_queue_backlog_age_seconds{tenant="shop", queue="billing"}', values: '230000+60x70' }
    alert_rule_test:
      - { eval_time: 10m, alertname: KaiwaTenantProblem }
      - eval_time: 18m
        alertname: KaiwaTenantProblem
        exp_alerts:
          - exp_labels: { tenant: shop, queue: sales, severity: ticket, cause: KaiwaQueueWithoutAgents }
            exp_annotations:
              summary: No agents are available for sales
              runbook: docs/operators/runbooks.md#kaiwaqueuewithoutagents
      - eval_time: 63m
        alertname: KaiwaTenantProblem
        exp_alerts:
          - exp_labels: { tenant: shop, queue: sales, severity: ticket, cause: KaiwaBacklogAging }
            exp_annotations:
              summary: Email or messages older than three days are unassigned in sales
              runbook: docs/operators/runbooks.md#kaiwabacklogaging
      - { eval_time: 68m, alertname: KaiwaTenantProblem }

  - name: a certificate that expires in ten days fires an alert, but one that expires in a year does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_tls_cert_not_after_timestamp_seconds{instance="a"}', values: '864000x90' }
      - { series: 'kaiwa_tls_cert_not_after_timestamp_seconds{instance="b"}', values: '31536000x90' }
    alert_rule_test:
      - eval_time: 80m
        alertname: KaiwaMaintenanceDue
        exp_alerts:
          - exp_labels: { instance: a, severity: ticket, cause: KaiwaCertificateExpiring }
            exp_annotations:
              summary: The certificate of a expires in 9d 22h 40m 0s
              runbook: docs/operators/runbooks.md#kaiwacertificateexpiring

  - name: slow routing decisions fire an alert only while they continue
    interval: 1m
    input_series:
      - { series: 'kaiwa_assign_duration_seconds_bucket{le="0.01"}', values: '0+95x70 6650+100x20' }
      - { series: 'kaiwa_assign_duration_seconds_count', values: '0+100x90' }
    alert_rule_test:
      - eval_time: 65m
        alertname: KaiwaOverloaded
        exp_alerts:
          - exp_labels: { severity: ticket, cause: KaiwaRoutingLatencyHigh }
            exp_annotations:
              summary: More than 1% of routing decisions take longer than 10 ms
              runbook: docs/operators/runbooks.md#kaiwaroutinglatencyhigh
      - { eval_time: 85m, alertname: KaiwaOverloaded }

  - name: an hour of failed requests fires a burn rate alert, but a brief spike of slow commits does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_http_requests_total{status="200"}', values: '0+97x60 5820+100x30' }
      - { series: 'kaiwa_http_requests_total{status="503"}', values: '0+3x60 180x30' }
      - { series: 'kaiwa_raft_commit_duration_seconds_bucket{le="0.25"}', values: '0+100x88 8850+0x2' }
      - { series: 'kaiwa_raft_commit_duration_seconds_count', values: '0+100x90' }
    alert_rule_test:
      - eval_time: 58m
        alertname: KaiwaRequestErrors
        exp_alerts:
          - exp_labels: { severity: page, cause: KaiwaErrorBudgetBurn }
            exp_annotations:
              summary: Failed requests are exhausting the monthly error budget
              runbook: docs/operators/runbooks.md#kaiwaerrorbudgetburn
      - { eval_time: 89m, alertname: KaiwaMessagesSlow }

  - name: password guessing fires an alert even while it is throttled, but a shift that signs in does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_sign_in_attempts_total{instance="a", method="password", outcome="success"}', values: '0+600x60' }
      - { series: 'kaiwa_sign_in_attempts_total{instance="a", method="password", outcome="failure"}', values: '0+20x60' }
      - { series: 'kaiwa_sign_in_attempts_total{instance="b", method="password", outcome="throttled"}', values: '0x15 300+300x14 4500x30' }
    alert_rule_test:
      - { eval_time: 14m, alertname: KaiwaSuspiciousActivity }
      - eval_time: 28m
        alertname: KaiwaSuspiciousActivity
        exp_alerts:
          - exp_labels: { severity: ticket, cause: KaiwaSignInFailuresHigh }
            exp_annotations:
              summary: Many sign-in attempts are failing
              runbook: docs/operators/runbooks.md#kaiwasigninfailureshigh
      - { eval_time: 45m, alertname: KaiwaSuspiciousActivity }

  - name: an exhausted budget of a tenant fires an alert, but that of one address does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_budget_refusals_total{instance="a", budget="tokens_per_hour", scope="address"}', values: '0+6000x60' }
      - { series: 'kaiwa_budget_refusals_total{instance="a", budget="conversations_per_hour", scope="tenant"}', values: '_x15 60+60x14 900x30' }
    alert_rule_test:
      - { eval_time: 14m, alertname: KaiwaVisitorsRefused }
      - eval_time: 28m
        alertname: KaiwaVisitorsRefused
        exp_alerts:
          - exp_labels: { instance: a, budget: conversations_per_hour, severity: page, cause: KaiwaAnonymousBudgetExhausted }
            exp_annotations:
              summary: 'a is refusing anonymous visitors: conversations_per_hour'
              runbook: docs/operators/runbooks.md#kaiwaanonymousbudgetexhausted
      - { eval_time: 45m, alertname: KaiwaVisitorsRefused }

  - name: a data key without protection or without its encryption key fires an alert, but a rotation does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_data_keys{instance="a", state="previous"}', values: '3x60' }
      - { series: 'kaiwa_data_keys{instance="a", state="unwrapped"}', values: '0x20 1x19 0x20' }
      - { series: 'kaiwa_data_keys{instance="b", state="unavailable"}', values: '0x20 2x19 0x20' }
    alert_rule_test:
      - { eval_time: 19m, alertname: KaiwaMaintenanceDue }
      - { eval_time: 19m, alertname: KaiwaRequestErrors }
      - eval_time: 23m
        alertname: KaiwaRequestErrors
        exp_alerts:
          - exp_labels: { instance: b, severity: page, cause: KaiwaEncryptionKeyMissing }
            exp_annotations:
              summary: b cannot decrypt the secrets of some tenants
              runbook: docs/operators/runbooks.md#kaiwaencryptionkeymissing
      - eval_time: 38m
        alertname: KaiwaMaintenanceDue
        exp_alerts:
          - exp_labels: { severity: ticket, cause: KaiwaSecretsNotEncrypted }
            exp_annotations:
              summary: The secrets of some tenants are not protected by an encryption key
              runbook: docs/operators/runbooks.md#kaiwasecretsnotencrypted
      - { eval_time: 45m, alertname: KaiwaMaintenanceDue }
      - { eval_time: 45m, alertname: KaiwaRequestErrors }

  - name: one refused address or failed account email fires an alert, but the absence of a mail server does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_egress_refused_total{instance="a"}', values: '0x10 1x80' }
      - { series: 'kaiwa_account_emails_total{instance="a", kind="invitation", outcome="not_configured"}', values: '0+1x90' }
      - { series: 'kaiwa_account_emails_total{instance="b", kind="invitation", outcome="failed"}', values: '0x10 1x80' }
    alert_rule_test:
      - { eval_time: 9m, alertname: KaiwaSuspiciousActivity }
      - { eval_time: 9m, alertname: KaiwaIntegrationFailing }
      - eval_time: 15m
        alertname: KaiwaSuspiciousActivity
        exp_alerts:
          - exp_labels: { severity: ticket, cause: KaiwaEgressRefused }
            exp_annotations:
              summary: A tenant uses an address that is not allowed
              runbook: docs/operators/runbooks.md#kaiwaegressrefused
      - eval_time: 15m
        alertname: KaiwaIntegrationFailing
        exp_alerts:
          - exp_labels: { instance: b, severity: ticket, cause: KaiwaAccountEmailFailing }
            exp_annotations:
              summary: b failed to send invitation or password reset emails
              runbook: docs/operators/runbooks.md#kaiwaaccountemailfailing
      - { eval_time: 80m, alertname: KaiwaSuspiciousActivity }
      - { eval_time: 80m, alertname: KaiwaIntegrationFailing }

  - name: lasting failures of token requests fire an alert, but a single one does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_oauth_token_fetches_total{outcome="failed"}', values: '0x4 1x30 2+1x30 32x30' }
    alert_rule_test:
      - { eval_time: 15m, alertname: KaiwaIntegrationFailing }
      - eval_time: 60m
        alertname: KaiwaIntegrationFailing
        exp_alerts:
          - exp_labels: { severity: ticket, cause: KaiwaOAuthTokenFetchFailing }
            exp_annotations:
              summary: Access tokens for an external system cannot be obtained
              runbook: docs/operators/runbooks.md#kaiwaoauthtokenfetchfailing
      - { eval_time: 90m, alertname: KaiwaIntegrationFailing }

  - name: repeated quota rejections fire an alert, but a few do not
    interval: 1m
    input_series:
      - { series: 'kaiwa_quota_rejections_total{instance="a"}', values: '0x5 3x14 8+5x9 53x30' }
    alert_rule_test:
      - { eval_time: 15m, alertname: KaiwaTenantProblem }
      - eval_time: 28m
        alertname: KaiwaTenantProblem
        exp_alerts:
          - exp_labels: { severity: ticket, cause: KaiwaQuotaReached }
            exp_annotations:
              summary: Requests are rejected because a tenant has reached a quota
              runbook: docs/operators/runbooks.md#kaiwaquotareached
      - { eval_time: 55m, alertname: KaiwaTenantProblem }

  - name: a catch-up fires an alert only while neither a transfer nor a fetch makes progress
    interval: 1m
    input_series:
      - { series: 'kaiwa_raft_catch_up_replicas{instance="a", shard="1"}', values: '1x90 0x10' }
      - { series: 'kaiwa_raft_catch_up_sent_bytes_total{instance="a", shard="1"}', values: '0+1000x30 30000x70' }
      - { series: 'kaiwa_archive_pending_bytes{instance="d"}', values: '9000x30 9000-100x30 6000x40' }
    alert_rule_test:
      - { eval_time: 60m, alertname: KaiwaRedundancyReduced }
      - eval_time: 85m
        alertname: KaiwaRedundancyReduced
        exp_alerts:
          - exp_labels: { instance: a, shard: "1", severity: ticket, cause: KaiwaCatchUpStalled }
            exp_annotations:
              summary: A replica of shard 1 is not catching up
              runbook: docs/operators/runbooks.md#kaiwacatchupstalled
      - { eval_time: 95m, alertname: KaiwaRedundancyReduced }

  - name: undecryptable commands fire an alert unless a tenant was just deleted
    interval: 1m
    input_series:
      - { series: 'kaiwa_commands_undecryptable_total{instance="a"}', values: '0x9 2x79 3x30' }
      - { series: 'kaiwa_tenants_deleted_total{instance="b"}', values: '0x9 1x110' }
    alert_rule_test:
      - { eval_time: 15m, alertname: KaiwaInternalError }
      - eval_time: 95m
        alertname: KaiwaInternalError
        exp_alerts:
          - exp_labels: { instance: a, severity: ticket, cause: KaiwaCommandsUndecryptable }
            exp_annotations:
              summary: a rejected commands that it could not decrypt
              runbook: docs/operators/runbooks.md#kaiwacommandsundecryptable
      - { eval_time: 110m, alertname: KaiwaInternalError }

  - name: a stream that is an hour behind fires an alert
    interval: 1m
    input_series:
      - { series: 'kaiwa_stream_lag_seconds{instance="a", tenant="acme"}', values: '0+60x80 0x10' }
    alert_rule_test:
      - { eval_time: 59m, alertname: KaiwaIntegrationFailing }
      - eval_time: 70m
        alertname: KaiwaIntegrationFailing
        exp_alerts:
          - exp_labels: { instance: a, tenant: acme, severity: ticket, cause: KaiwaStreamLagHigh }
            exp_annotations:
              summary: A stream of acme is more than an hour behind
              runbook: docs/operators/runbooks.md#kaiwastreamlaghigh
      - { eval_time: 85m, alertname: KaiwaIntegrationFailing }

  - name: downloads that keep failing fire an alert, but a few failures do not
    interval: 1m
    input_series:
      - { series: 'kaiwa_media_downloads_total{instance="a", outcome="stored"}', values: '0+20x120' }
      - { series: 'kaiwa_media_downloads_total{instance="a", outcome="retried"}', values: '0x5 3x35 3+5x40 203x40' }
    alert_rule_test:
      - { eval_time: 35m, alertname: KaiwaIntegrationFailing }
      - eval_time: 75m
        alertname: KaiwaIntegrationFailing
        exp_alerts:
          - exp_labels: { instance: a, severity: ticket, cause: KaiwaMediaDownloadsFailing }
            exp_annotations:
              summary: a cannot download the files that customers send
              runbook: docs/operators/runbooks.md#kaiwamediadownloadsfailing
      - { eval_time: 110m, alertname: KaiwaIntegrationFailing }

  - name: one undelivered event fires an alert
    interval: 1m
    input_series:
      - { series: 'kaiwa_events_undelivered_total{instance="a", reason="expired"}', values: '0x10 1x80' }
    alert_rule_test:
      - { eval_time: 9m, alertname: KaiwaIntegrationFailing }
      - eval_time: 15m
        alertname: KaiwaIntegrationFailing
        exp_alerts:
          - exp_labels: { instance: a, reason: expired, severity: ticket, cause: KaiwaEventsUndelivered }
            exp_annotations:
              summary: 'a gave up on delivering events: expired'
              runbook: docs/operators/runbooks.md#kaiwaeventsundelivered
      - { eval_time: 80m, alertname: KaiwaIntegrationFailing }

  - name: compactions that keep failing fire an alert, but a single failure does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_storage_compaction_failing{instance="a"}', values: '1x10 0x10 1x70 0x10' }
    alert_rule_test:
      - { eval_time: 65m, alertname: KaiwaDiskProblem }
      - eval_time: 85m
        alertname: KaiwaDiskProblem
        exp_alerts:
          - exp_labels: { instance: a, severity: ticket, cause: KaiwaCompactionFailing }
            exp_annotations:
              summary: a cannot compact its key-value store
              runbook: docs/operators/runbooks.md#kaiwacompactionfailing
      - { eval_time: 100m, alertname: KaiwaDiskProblem }

  - name: overdue sealing fires an alert, but the regular wait does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_archive_unsealed_age_seconds{instance="a"}', values: '0+60x60 0+60x200 0x10' }
    alert_rule_test:
      - { eval_time: 60m, alertname: KaiwaHistoryBehind }
      - eval_time: 255m
        alertname: KaiwaHistoryBehind
        exp_alerts:
          - exp_labels: { instance: a, severity: ticket, cause: KaiwaArchiveLagHigh }
            exp_annotations:
              summary: a is not sealing closed conversations
              runbook: docs/operators/runbooks.md#kaiwaarchivelaghigh
      - { eval_time: 265m, alertname: KaiwaHistoryBehind }

  - name: a failing store fires an alert, but one failure or a missing object does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_archive_store_requests_total{instance="a", op="put", outcome="unavailable"}', values: '0 1x19 2+1x20 22x20' }
      - { series: 'kaiwa_archive_store_requests_total{instance="b", op="get", outcome="not_found"}', values: '0+1x62' }
    alert_rule_test:
      - { eval_time: 15m, alertname: KaiwaHistoryBehind }
      - eval_time: 35m
        alertname: KaiwaHistoryBehind
        exp_alerts:
          - exp_labels: { instance: a, severity: ticket, cause: KaiwaArchiveStoreFailing }
            exp_annotations:
              summary: a cannot use the directory or bucket of the archive
              runbook: docs/operators/runbooks.md#kaiwaarchivestorefailing
      - { eval_time: 55m, alertname: KaiwaHistoryBehind }

  - name: lasting archive errors fire an alert, but those of a failover do not
    interval: 1m
    input_series:
      - { series: 'kaiwa_archive_errors_total{instance="a", step="rewrite"}', values: '0 3x39 4+1x40 44x20' }
    alert_rule_test:
      - { eval_time: 35m, alertname: KaiwaHistoryBehind }
      - eval_time: 75m
        alertname: KaiwaHistoryBehind
        exp_alerts:
          - exp_labels: { instance: a, step: rewrite, severity: ticket, cause: KaiwaArchiveErrors }
            exp_annotations:
              summary: 'Archive maintenance keeps failing on a: rewrite'
              runbook: docs/operators/runbooks.md#kaiwaarchiveerrors
      - { eval_time: 100m, alertname: KaiwaHistoryBehind }

  - name: a damaged object fires an alert until it is repaired
    interval: 1m
    input_series:
      - { series: 'kaiwa_archive_damaged_objects{instance="a", damage="corrupt"}', values: '0x9 1x19 0x10' }
      - { series: 'kaiwa_archive_damaged_objects{instance="a", damage="missing"}', values: '0x40' }
    alert_rule_test:
      - { eval_time: 12m, alertname: KaiwaDataDamaged }
      - eval_time: 20m
        alertname: KaiwaDataDamaged
        exp_alerts:
          - exp_labels: { instance: a, damage: corrupt, severity: page, cause: KaiwaArchiveDamaged }
            exp_annotations:
              summary: a has no intact copy of corrupt archive objects
              runbook: docs/operators/runbooks.md#kaiwaarchivedamaged
      - { eval_time: 35m, alertname: KaiwaDataDamaged }

  - name: an index that stays behind fires an alert
    interval: 1m
    input_series:
      - { series: 'kaiwa_index_lag_seconds{instance="a", tenant="acme"}', values: '0+60x20 0x10' }
    alert_rule_test:
      - { eval_time: 8m, alertname: KaiwaHistoryBehind }
      - eval_time: 15m
        alertname: KaiwaHistoryBehind
        exp_alerts:
          - exp_labels: { instance: a, tenant: acme, severity: ticket, cause: KaiwaIndexLagHigh }
            exp_annotations:
              summary: The search index of acme is behind on a
              runbook: docs/operators/runbooks.md#kaiwaindexlaghigh
      - { eval_time: 25m, alertname: KaiwaHistoryBehind }

  - name: lasting index errors fire an alert, but a single one does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_index_errors_total{instance="a", op="write"}', values: '0 1x19 2+1x20 22x20' }
    alert_rule_test:
      - { eval_time: 17m, alertname: KaiwaHistoryBehind }
      - eval_time: 40m
        alertname: KaiwaHistoryBehind
        exp_alerts:
          - exp_labels: { instance: a, op: write, severity: ticket, cause: KaiwaIndexErrors }
            exp_annotations:
              summary: 'The search index keeps failing on a: write'
              runbook: docs/operators/runbooks.md#kaiwaindexerrors
      - { eval_time: 60m, alertname: KaiwaHistoryBehind }

  - name: an outage of the log archive fires an alert, and its gap fires another until the next backup
    interval: 1m
    input_series:
      - { series: 'kaiwa_log_archive_lag_seconds{job="kaiwa",shard="1"}', values: '10+60x29 10x60' }
      - { series: 'kaiwa_log_archive_last_gap_timestamp_seconds{job="kaiwa",shard="1"}', values: '0x29 1800x60' }
      - { series: 'kaiwa_backup_last_run_timestamp_seconds{job="kaiwa",outcome="ok"}', values: '1x49 3000x40' }
      - { series: 'kaiwa_log_archive_unpreserved_objects_total{job="kaiwa"}', values: '0x69 1x20' }
    alert_rule_test:
      - { eval_time: 9m, alertname: KaiwaBackupProblem }
      - eval_time: 20m
        alertname: KaiwaBackupProblem
        exp_alerts:
          - exp_labels: { job: kaiwa, severity: ticket, cause: KaiwaLogArchiveLagHigh }
            exp_annotations:
              summary: The archived log is more than 10 minutes behind
              runbook: docs/operators/runbooks.md#kaiwalogarchivelaghigh
      - { eval_time: 32m, alertname: KaiwaBackupProblem }
      - eval_time: 40m
        alertname: KaiwaBackupProblem
        exp_alerts:
          - exp_labels: { job: kaiwa, severity: ticket, cause: KaiwaLogArchiveGap }
            exp_annotations:
              summary: The backup location lacks data for point-in-time restore
              runbook: docs/operators/runbooks.md#kaiwalogarchivegap
      - { eval_time: 55m, alertname: KaiwaBackupProblem }
      - eval_time: 80m
        alertname: KaiwaBackupProblem
        exp_alerts:
          - exp_labels: { job: kaiwa, severity: ticket, cause: KaiwaLogArchiveGap }
            exp_annotations:
              summary: The backup location lacks data for point-in-time restore
              runbook: docs/operators/runbooks.md#kaiwalogarchivegap

  - name: an overdue export fires an alert, but the regular interval does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_analytics_export_lag_seconds{instance="a"}', values: '0+60x60 0+60x200 0x10' }
    alert_rule_test:
      - { eval_time: 60m, alertname: KaiwaHistoryBehind }
      - eval_time: 255m
        alertname: KaiwaHistoryBehind
        exp_alerts:
          - exp_labels: { instance: a, severity: ticket, cause: KaiwaAnalyticsExportLagHigh }
            exp_annotations:
              summary: The Parquet export on a is behind
              runbook: docs/operators/runbooks.md#kaiwaanalyticsexportlaghigh
      - { eval_time: 265m, alertname: KaiwaHistoryBehind }

  - name: a failed planning job fires an alert, but unusable input does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_workforce_jobs_total{instance="a", kind="staffing", outcome="failed"}', values: '0x10 1x50' }
      - { series: 'kaiwa_workforce_jobs_total{instance="a", kind="forecast", outcome="rejected"}', values: '0+1x60' }
    alert_rule_test:
      - { eval_time: 10m, alertname: KaiwaInternalError }
      - eval_time: 15m
        alertname: KaiwaInternalError
        exp_alerts:
          - exp_labels: { instance: a, kind: staffing, severity: ticket, cause: KaiwaPlanningJobsFailing }
            exp_annotations:
              summary: A staffing job failed on a
              runbook: docs/operators/runbooks.md#kaiwaplanningjobsfailing
      - { eval_time: 45m, alertname: KaiwaInternalError }

  - name: a planning job that is pending for over an hour fires an alert, but one long job does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_workforce_oldest_job_age_seconds{instance="a"}', values: '0+60x30 0+60x70 0x10' }
    alert_rule_test:
      - { eval_time: 30m, alertname: KaiwaOverloaded }
      - eval_time: 100m
        alertname: KaiwaOverloaded
        exp_alerts:
          - exp_labels: { instance: a, severity: ticket, cause: KaiwaPlanningJobsDelayed }
            exp_annotations:
              summary: A planning job on a has been pending for over an hour
              runbook: docs/operators/runbooks.md#kaiwaplanningjobsdelayed
      - { eval_time: 105m, alertname: KaiwaOverloaded }

  - name: frequent SLA breaches fire an alert, but a small share or number does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_sla_results_total{tenant="acme", policy="VIP", metric="resolution", result="met"}', values: '0+2x60' }
      - { series: 'kaiwa_sla_results_total{tenant="acme", policy="VIP", metric="resolution", result="breached"}', values: '0+1x60' }
      - { series: 'kaiwa_sla_results_total{tenant="busy", policy="VIP", metric="resolution", result="met"}', values: '0+9x60' }
      - { series: 'kaiwa_sla_results_total{tenant="busy", policy="VIP", metric="resolution", result="breached"}', values: '0+1x60' }
      - { series: 'kaiwa_sla_results_total{tenant="quiet", policy="VIP", metric="resolution", result="breached"}', values: '0 2x59' }
    alert_rule_test:
      - eval_time: 50m
        alertname: KaiwaTenantProblem
        exp_alerts:
          - exp_labels: { tenant: acme, policy: VIP, metric: resolution, severity: ticket, cause: KaiwaSlaAttainmentLow }
            exp_annotations:
              summary: acme meets less than 80% of the resolution targets of VIP
              runbook: docs/operators/runbooks.md#kaiwaslaattainmentlow

  - name: failing, stuck and late automation rules fire an alert, but a few failures do not
    interval: 1m
    input_series:
      - { series: 'kaiwa_automation_runs_total{tenant="acme", outcome="failed"}', values: '0+2x30' }
      - { series: 'kaiwa_automation_runs_total{tenant="quiet", outcome="failed"}', values: '0+0.5x30' }
      - { series: 'kaiwa_automation_errors_total{instance="a"}', values: '0+6x30' }
      - { series: 'kaiwa_automation_triggers_total{instance="b", timing="late"}', values: '0+1x30' }
      - { series: 'kaiwa_automation_triggers_total{instance="c", timing="on_time"}', values: '0+100x30' }
    alert_rule_test:
      - eval_time: 30m
        alertname: KaiwaTenantProblem
        exp_alerts:
          - exp_labels: { tenant: acme, severity: ticket, cause: KaiwaAutomationFailing }
            exp_annotations:
              summary: Automation rules of acme fail or run late
              runbook: docs/operators/runbooks.md#kaiwaautomationfailing
          - exp_labels: { instance: a, severity: ticket, cause: KaiwaAutomationFailing }
            exp_annotations:
              summary: Automation rules of a fail or run late
              runbook: docs/operators/runbooks.md#kaiwaautomationfailing
          - exp_labels: { instance: b, severity: ticket, cause: KaiwaAutomationFailing }
            exp_annotations:
              summary: Automation rules of b fail or run late
              runbook: docs/operators/runbooks.md#kaiwaautomationfailing

  - name: a missing backup fires an alert after 2 hours, and an old one at the age of 26 hours
    interval: 5m
    input_series:
      - { series: 'kaiwa_ready{job="never"}', values: '1x40' }
      - { series: 'kaiwa_ready{job="failed"}', values: '1x40' }
      - { series: 'kaiwa_ready{job="old"}', values: '1x40' }
      - { series: 'kaiwa_ready{job="late"}', values: '1x40' }
      - { series: 'kaiwa_backup_last_run_timestamp_seconds{job="failed", outcome="failed"}', values: '10x40' }
      - { series: 'kaiwa_backup_last_run_timestamp_seconds{job="old", outcome="ok"}', values: '-85200x40' }
      - { series: 'kaiwa_backup_last_run_timestamp_seconds{job="late", outcome="ok"}', values: '-86400x17 5400x22' }
    alert_rule_test:
      - eval_time: 115m
        alertname: KaiwaBackupProblem
        exp_alerts:
          - exp_labels: { job: failed, severity: ticket, cause: KaiwaBackupFailing }
            exp_annotations:
              summary: The last backup failed
              runbook: docs/operators/runbooks.md#kaiwabackupfailing
      - eval_time: 135m
        alertname: KaiwaBackupProblem
        exp_alerts:
          - exp_labels: { job: failed, severity: ticket, cause: KaiwaBackupFailing }
            exp_annotations:
              summary: The last backup failed
              runbook: docs/operators/runbooks.md#kaiwabackupfailing
          - exp_labels: { job: never, severity: ticket, cause: KaiwaBackupTooOld }
            exp_annotations:
              summary: The cluster has never been backed up, or not for 26 hours
              runbook: docs/operators/runbooks.md#kaiwabackuptooold
          - exp_labels: { job: failed, severity: ticket, cause: KaiwaBackupTooOld }
            exp_annotations:
              summary: The cluster has never been backed up, or not for 26 hours
              runbook: docs/operators/runbooks.md#kaiwabackuptooold
      - eval_time: 145m
        alertname: KaiwaBackupProblem
        exp_alerts:
          - exp_labels: { job: failed, severity: ticket, cause: KaiwaBackupFailing }
            exp_annotations:
              summary: The last backup failed
              runbook: docs/operators/runbooks.md#kaiwabackupfailing
          - exp_labels: { job: never, severity: ticket, cause: KaiwaBackupTooOld }
            exp_annotations:
              summary: The cluster has never been backed up, or not for 26 hours
              runbook: docs/operators/runbooks.md#kaiwabackuptooold
          - exp_labels: { job: failed, severity: ticket, cause: KaiwaBackupTooOld }
            exp_annotations:
              summary: The cluster has never been backed up, or not for 26 hours
              runbook: docs/operators/runbooks.md#kaiwabackuptooold
          - exp_labels: { job: old, severity: ticket, cause: KaiwaBackupTooOld }
            exp_annotations:
              summary: The cluster has never been backed up, or not for 26 hours
              runbook: docs/operators/runbooks.md#kaiwabackuptooold

  - name: a failed backup fires an alert, but a failure before the last success does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_backup_last_run_timestamp_seconds{job="old", outcome="ok"}', values: '-100000x15' }
      - { series: 'kaiwa_backup_last_run_timestamp_seconds{job="failed", outcome="ok"}', values: '10x15' }
      - { series: 'kaiwa_backup_last_run_timestamp_seconds{job="failed", outcome="failed"}', values: '20x15' }
      - { series: 'kaiwa_backup_last_run_timestamp_seconds{job="never", outcome="failed"}', values: '20x15' }
      - { series: 'kaiwa_backup_last_run_timestamp_seconds{job="recovered", outcome="failed"}', values: '10x15' }
      - { series: 'kaiwa_backup_last_run_timestamp_seconds{job="recovered", outcome="ok"}', values: '20x15' }
      - { series: 'kaiwa_backup_last_run_timestamp_seconds{job="healthy", outcome="ok"}', values: '-80000x15' }
    alert_rule_test:
      - eval_time: 10m
        alertname: KaiwaBackupProblem
        exp_alerts:
          - exp_labels: { job: failed, severity: ticket, cause: KaiwaBackupFailing }
            exp_annotations:
              summary: The last backup failed
              runbook: docs/operators/runbooks.md#kaiwabackupfailing
          - exp_labels: { job: never, severity: ticket, cause: KaiwaBackupFailing }
            exp_annotations:
              summary: The last backup failed
              runbook: docs/operators/runbooks.md#kaiwabackupfailing

  - name: widely blocked WebSockets fire an alert, but a few clients on poor networks do not
    interval: 1m
    input_series:
      - { series: 'kaiwa_connections{job="a", transport="http"}', values: '40x25' }
      - { series: 'kaiwa_connections{job="mixed", transport="http"}', values: '40x25' }
      - { series: 'kaiwa_connections{job="mixed", transport="websocket"}', values: '400x25' }
      - { series: 'kaiwa_connections{job="quiet", transport="http"}', values: '2x25' }
    alert_rule_test:
      - eval_time: 20m
        alertname: KaiwaMaintenanceDue
        exp_alerts:
          - exp_labels: { job: a, severity: ticket, cause: KaiwaWebSocketsBlocked }
            exp_annotations:
              summary: Most clients cannot use WebSockets
              runbook: docs/operators/runbooks.md#kaiwawebsocketsblocked

  - name: failing AI tools fire an alert, but lookups that find nothing do not
    interval: 1m
    input_series:
      - { series: 'kaiwa_ai_agent_tool_calls_total{instance="a", outcome="unknown"}', values: '0+1x15' }
      - { series: 'kaiwa_ai_agent_tool_calls_total{instance="b", outcome="rejected"}', values: '0+9x15' }
      - { series: 'kaiwa_ai_agent_tool_calls_total{instance="b", outcome="failed"}', values: '0x5 1x9' }
    alert_rule_test:
      - eval_time: 12m
        alertname: KaiwaIntegrationFailing
        exp_alerts:
          - exp_labels: { instance: a, severity: ticket, cause: KaiwaAiToolsFailing }
            exp_annotations:
              summary: Tools of AI agents are failing on a
              runbook: docs/operators/runbooks.md#kaiwaaitoolsfailing

  - name: an embedding model that stays down fires an alert, but a download does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_embedding_model_up{instance="a"}', values: '0x20' }
      - { series: 'kaiwa_embedding_model_up{instance="b"}', values: '_x12 0x8' }
    alert_rule_test:
      - eval_time: 18m
        alertname: KaiwaIntegrationFailing
        exp_alerts:
          - exp_labels: { instance: a, severity: ticket, cause: KaiwaEmbeddingModelDown }
            exp_annotations:
              summary: The embedding model is unavailable on a
              runbook: docs/operators/runbooks.md#kaiwaembeddingmodeldown

  - name: KaiwaStandbyLagHigh fires only if its condition lasts
    interval: 1m
    input_series:
      - { series: 'kaiwa_site_replication_lag_seconds{shard="1"}', values: '0+60x10' }
      - { series: 'kaiwa_site_replication_lag_seconds{shard="2"}', values: '0 45 0x8' }
    alert_rule_test:
      - eval_time: 5m
        alertname: KaiwaStandbyBehind
        exp_alerts:
          - exp_labels: { shard: '1', severity: page, cause: KaiwaStandbyLagHigh }
            exp_annotations:
              summary: The standby site is behind on shard 1
              runbook: docs/operators/runbooks.md#kaiwastandbylaghigh

  - name: KaiwaWitnessUnreachable fires only if its condition lasts
    interval: 1m
    input_series:
      - { series: 'kaiwa_site_witness_reachable{instance="a"}', values: '0x10' }
      - { series: 'kaiwa_site_witness_reachable{instance="b"}', values: '1x5 0x4' }
    alert_rule_test:
      - eval_time: 8m
        alertname: KaiwaRedundancyReduced
        exp_alerts:
          - exp_labels: { instance: 'a', severity: ticket, cause: KaiwaWitnessUnreachable }
            exp_annotations:
              summary: a cannot reach the witness
              runbook: docs/operators/runbooks.md#kaiwawitnessunreachable

  - name: KaiwaSiteNotServing fires only if its condition lasts
    interval: 1m
    input_series:
      - { series: 'kaiwa_site_serving{instance="a"}', values: '0x10' }
      - { series: 'kaiwa_site_serving{instance="b"}', values: '1x4 0 1x4' }
    alert_rule_test:
      - eval_time: 5m
        alertname: KaiwaUnavailable
        exp_alerts:
          - exp_labels: { instance: 'a', severity: page, cause: KaiwaSiteNotServing }
            exp_annotations:
              summary: a is fenced, is being promoted or has no lease
              runbook: docs/operators/runbooks.md#kaiwasitenotserving

  - name: KaiwaDivergedDataKept fires only if its condition lasts
    interval: 1m
    input_series:
      - { series: 'kaiwa_site_diverged_directories{instance="a"}', values: '1x800' }
      - { series: 'kaiwa_site_diverged_directories{instance="b"}', values: '1x60 0x740' }
    alert_rule_test:
      - eval_time: 13h
        alertname: KaiwaMaintenanceDue
        exp_alerts:
          - exp_labels: { instance: 'a', severity: ticket, cause: KaiwaDivergedDataKept }
            exp_annotations:
              summary: a still has its data from before a rejoin
              runbook: docs/operators/runbooks.md#kaiwadivergeddatakept

  - name: KaiwaVoiceLineDown fires only for its condition
    interval: 1m
    input_series:
      - { series: 'kaiwa_voice_line_problem{tenant="t",line="a",problem="no_bridge"}', values: '1x20' }
      - { series: 'kaiwa_voice_line_problem{tenant="t",line="b",problem="no_bridge"}', values: '0x14 1 0x4' }
    alert_rule_test:
      - eval_time: 15m
        alertname: KaiwaCallsFailing
        exp_alerts:
          - exp_labels: { tenant: 't', line: 'a', severity: page, cause: KaiwaVoiceLineDown }
            exp_annotations:
              summary: Voice line a of t has no bridge that takes calls
              runbook: docs/operators/runbooks.md#kaiwavoicelinedown

  - name: KaiwaVoiceBridgeDown fires only for its condition
    interval: 1m
    input_series:
      - { series: 'kaiwa_voice_bridges{tenant="t",line="a",state="down"}', values: '1x20' }
      - { series: 'kaiwa_voice_bridges{tenant="t",line="b",state="down"}', values: '0x12 1x7' }
    alert_rule_test:
      - eval_time: 15m
        alertname: KaiwaRedundancyReduced
        exp_alerts:
          - exp_labels: { tenant: 't', line: 'a', severity: ticket, cause: KaiwaVoiceBridgeDown }
            exp_annotations:
              summary: A bridge of voice line a of t has failed
              runbook: docs/operators/runbooks.md#kaiwavoicebridgedown

  - name: KaiwaVoiceTrunkDown fires only for its condition
    interval: 1m
    input_series:
      - { series: 'kaiwa_voice_line_problem{tenant="t",line="a",problem="registration_failed"}', values: '1x20' }
      - { series: 'kaiwa_voice_line_problem{tenant="t",line="b",problem="registration_failed"}', values: '0x13 1x6' }
    alert_rule_test:
      - eval_time: 15m
        alertname: KaiwaCallsFailing
        exp_alerts:
          - exp_labels: { tenant: 't', line: 'a', severity: page, cause: KaiwaVoiceTrunkDown }
            exp_annotations:
              summary: Voice line a of t has lost its carrier
              runbook: docs/operators/runbooks.md#kaiwavoicetrunkdown

  - name: KaiwaVoiceBridgeFull fires only for its condition
    interval: 1m
    input_series:
      - { series: 'kaiwa_voice_bridge_events_total{tenant="t",line="a",event="busy"}', values: '0+1x20' }
      - { series: 'kaiwa_voice_bridge_events_total{tenant="t",line="b",event="busy"}', values: '3x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: KaiwaOverloaded
        exp_alerts:
          - exp_labels: { tenant: 't', line: 'a', severity: ticket, cause: KaiwaVoiceBridgeFull }
            exp_annotations:
              summary: A bridge of voice line a of t rejects calls as busy
              runbook: docs/operators/runbooks.md#kaiwavoicebridgefull

  - name: KaiwaVoiceAudioLate fires only for its condition
    interval: 1m
    input_series:
      - { series: 'kaiwa_voice_bridge_events_total{tenant="t",line="a",event="late_frames"}', values: '0+100x20' }
      - { series: 'kaiwa_voice_bridge_events_total{tenant="t",line="b",event="late_frames"}', values: '0+5x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: KaiwaOverloaded
        exp_alerts:
          - exp_labels: { tenant: 't', line: 'a', severity: ticket, cause: KaiwaVoiceAudioLate }
            exp_annotations:
              summary: Audio on voice line a of t is choppy
              runbook: docs/operators/runbooks.md#kaiwavoiceaudiolate

  - name: KaiwaVoiceRecordingsLost fires only for its condition
    interval: 1m
    input_series:
      - { series: 'kaiwa_voice_bridge_events_total{tenant="t",line="a",event="recordings_lost"}', values: '0x9 1x10' }
      - { series: 'kaiwa_voice_bridge_events_total{tenant="t",line="b",event="recordings_lost"}', values: '3x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: KaiwaIntegrationFailing
        exp_alerts:
          - exp_labels: { tenant: 't', line: 'a', severity: ticket, cause: KaiwaVoiceRecordingsLost }
            exp_annotations:
              summary: Voice line a of t lost recorded audio
              runbook: docs/operators/runbooks.md#kaiwavoicerecordingslost

  - name: KaiwaIvrFailing fires only for its condition
    interval: 1m
    input_series:
      - { series: 'kaiwa_voice_events_total{event="ivr_failed"}', values: '0x9 1+1x10' }
      - { series: 'kaiwa_voice_events_total{event="ivr_started"}', values: '0+9x20' }
    alert_rule_test:
      - { eval_time: 9m, alertname: KaiwaTenantProblem, exp_alerts: [] }
      - eval_time: 15m
        alertname: KaiwaTenantProblem
        exp_alerts:
          - exp_labels: { severity: ticket, cause: KaiwaIvrFailing }
            exp_annotations:
              summary: IVR flows are failing
              runbook: docs/operators/runbooks.md#kaiwaivrfailing

  - name: KaiwaBlockedDialAttempts fires only for its condition
    interval: 1m
    input_series:
      - { series: 'kaiwa_voice_events_total{event="outbound_blocked"}', values: '0x9 10+10x10' }
      - { series: 'kaiwa_voice_events_total{event="ivr_started"}', values: '0+9x20' }
    alert_rule_test:
      - { eval_time: 9m, alertname: KaiwaSuspiciousActivity, exp_alerts: [] }
      - eval_time: 15m
        alertname: KaiwaSuspiciousActivity
        exp_alerts:
          - exp_labels: { severity: ticket, cause: KaiwaBlockedDialAttempts }
            exp_annotations:
              summary: Many calls to forbidden destinations were attempted
              runbook: docs/operators/runbooks.md#kaiwablockeddialattempts

  - name: KaiwaSpeechFailing fires only for its condition
    interval: 1m
    input_series:
      - { series: 'kaiwa_speech_requests_total{operation="a",outcome="failed"}', values: '0+1x20' }
      - { series: 'kaiwa_speech_requests_total{operation="b",outcome="failed"}', values: '0x7 1x12' }
    alert_rule_test:
      - eval_time: 15m
        alertname: KaiwaIntegrationFailing
        exp_alerts:
          - exp_labels: { operation: 'a', severity: ticket, cause: KaiwaSpeechFailing }
            exp_annotations:
              summary: Speech requests (a) are failing
              runbook: docs/operators/runbooks.md#kaiwaspeechfailing

  - name: one node that is down is a ticket, and the loss of all nodes is a page
    interval: 1m
    input_series:
      - { series: 'up{job="kaiwa", instance="a"}', values: '0x20' }
      - { series: 'up{job="kaiwa", instance="b"}', values: '1x9 0x5 1x4' }
      - { series: 'kaiwa_ready{job="kaiwa", instance="b"}', values: '1x9 stale _x5 1x4' }
    alert_rule_test:
      - { eval_time: 1m, alertname: KaiwaRedundancyReduced }
      - eval_time: 9m
        alertname: KaiwaRedundancyReduced
        exp_alerts:
          - exp_labels: { job: kaiwa, instance: a, severity: ticket, cause: KaiwaNodeDown }
            exp_annotations:
              summary: 'a is down'
              runbook: docs/operators/runbooks.md#kaiwanodedown
      - { eval_time: 9m, alertname: KaiwaUnavailable }
      - { eval_time: 11m, alertname: KaiwaUnavailable }
      - eval_time: 13m
        alertname: KaiwaUnavailable
        exp_alerts:
          - exp_labels: { job: kaiwa, severity: page, cause: KaiwaNoNodeReady }
            exp_annotations:
              summary: 'No node is ready'
              runbook: docs/operators/runbooks.md#kaiwanonodeready
      - { eval_time: 17m, alertname: KaiwaUnavailable }

  - name: a node that is not ready is a ticket unless it drains, and no ready node is a page
    interval: 1m
    input_series:
      - { series: 'up{job="kaiwa", instance="a"}', values: '1x15' }
      - { series: 'kaiwa_ready{job="kaiwa", instance="a"}', values: '0x15' }
      - { series: 'kaiwa_draining{job="kaiwa", instance="a"}', values: '0x15' }
      - { series: 'kaiwa_ready{job="kaiwa", instance="b"}', values: '1x4 0x10' }
      - { series: 'kaiwa_draining{job="kaiwa", instance="b"}', values: '0x4 1x10' }
    alert_rule_test:
      - { eval_time: 4m, alertname: KaiwaUnavailable }
      - { eval_time: 4m, alertname: KaiwaRedundancyReduced }
      - eval_time: 12m
        alertname: KaiwaRedundancyReduced
        exp_alerts:
          - exp_labels: { job: kaiwa, instance: a, severity: ticket, cause: KaiwaNodeNotReady }
            exp_annotations:
              summary: 'a is not ready'
              runbook: docs/operators/runbooks.md#kaiwanodenotready
      - eval_time: 12m
        alertname: KaiwaUnavailable
        exp_alerts:
          - exp_labels: { job: kaiwa, severity: page, cause: KaiwaNoNodeReady }
            exp_annotations:
              summary: 'No node is ready'
              runbook: docs/operators/runbooks.md#kaiwanonodeready

  - name: a repair fires an alert for an hour, even if it began before the first scrape or repeats after a restart
    interval: 1m
    input_series:
      - { series: 'kaiwa_storage_repairs_total{instance="running", part="rows"}', values: '0x9 1x70' }
      - { series: 'process_start_time_seconds{instance="running"}', values: '-9000x80' }
      - { series: 'kaiwa_storage_repairs_total{instance="started", part="log"}', values: '_x10 1x70' }
      - { series: 'kaiwa_storage_repairs_total{instance="started", part="rows"}', values: '_x10 0x70' }
      - { series: 'process_start_time_seconds{instance="started"}', values: '_x10 590x70' }
      - { series: 'kaiwa_storage_repairs_total{instance="restarted", part="snapshot"}', values: '1x80' }
      - { series: 'process_start_time_seconds{instance="restarted"}', values: '-9000x9 590x70' }
    alert_rule_test:
      - { eval_time: 9m, alertname: KaiwaDiskProblem }
      - eval_time: 11m
        alertname: KaiwaDiskProblem
        exp_alerts:
          - exp_labels: { instance: running, part: rows, severity: ticket, cause: KaiwaStorageRepaired }
            exp_annotations:
              summary: 'Check the disk of running, which had damaged files: rows'
              runbook: docs/operators/runbooks.md#kaiwastoragerepaired
          - exp_labels: { instance: started, part: log, severity: ticket, cause: KaiwaStorageRepaired }
            exp_annotations:
              summary: 'Check the disk of started, which had damaged files: log'
              runbook: docs/operators/runbooks.md#kaiwastoragerepaired
          - exp_labels: { instance: restarted, part: snapshot, severity: ticket, cause: KaiwaStorageRepaired }
            exp_annotations:
              summary: 'Check the disk of restarted, which had damaged files: snapshot'
              runbook: docs/operators/runbooks.md#kaiwastoragerepaired
      - { eval_time: 75m, alertname: KaiwaDiskProblem }

  - name: a long repair fires an alert, but a short one does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_raft_replica_repairing{instance="a", shard="1"}', values: '1x40 0x5' }
      - { series: 'kaiwa_raft_replica_repairing{instance="a", shard="2"}', values: '0x10 1x25 0x9' }
      # A repair whose last phase is the copy of the rows, and a new replica that copies them quickly.
      - { series: 'kaiwa_raft_replica_repairing{instance="b", shard="1"}', values: '1x15 0x30' }
      - { series: 'kaiwa_raft_replica_lacks_rows{instance="b", shard="1"}', values: '0x14 1x25 0x5' }
      - { series: 'kaiwa_raft_replica_lacks_rows{instance="b", shard="2"}', values: '0x10 1x25 0x9' }
    alert_rule_test:
      - { eval_time: 29m, alertname: KaiwaRedundancyReduced }
      - eval_time: 35m
        alertname: KaiwaRedundancyReduced
        exp_alerts:
          - exp_labels: { instance: a, shard: '1', severity: ticket, cause: KaiwaReplicaRepairing }
            exp_annotations:
              summary: 'a has been repairing or copying shard 1 for 30 minutes'
              runbook: docs/operators/runbooks.md#kaiwareplicarepairing
          - exp_labels: { instance: b, shard: '1', severity: ticket, cause: KaiwaReplicaRepairing }
            exp_annotations:
              summary: 'b has been repairing or copying shard 1 for 30 minutes'
              runbook: docs/operators/runbooks.md#kaiwareplicarepairing
      - { eval_time: 45m, alertname: KaiwaRedundancyReduced }

  - name: a closed replica fires an alert, but not during a promotion
    interval: 1m
    input_series:
      - { series: 'kaiwa_raft_closed_replicas{instance="a", reason="disk_full"}', values: '2x5' }
      - { series: 'kaiwa_raft_closed_replicas{instance="b", reason="promoting"}', values: '2x5' }
    alert_rule_test:
      - eval_time: 3m
        alertname: KaiwaRedundancyReduced
        exp_alerts:
          - exp_labels: { instance: a, reason: disk_full, severity: ticket, cause: KaiwaReplicaClosed }
            exp_annotations:
              summary: 'A replica on a is closed: disk_full'
              runbook: docs/operators/runbooks.md#kaiwareplicaclosed

  - name: a follower that stays behind fires an alert
    interval: 1m
    input_series:
      - { series: 'kaiwa_raft_replication_lag_entries{shard="1", peer="2"}', values: '20000x10' }
      - { series: 'kaiwa_raft_replication_lag_entries{shard="1", peer="3"}', values: '9000x10' }
    alert_rule_test:
      - { eval_time: 4m, alertname: KaiwaRedundancyReduced }
      - eval_time: 6m
        alertname: KaiwaRedundancyReduced
        exp_alerts:
          - exp_labels: { shard: '1', peer: '2', severity: ticket, cause: KaiwaReplicationLagHigh }
            exp_annotations:
              summary: 'Node 2 lags behind on shard 1'
              runbook: docs/operators/runbooks.md#kaiwareplicationlaghigh

  - name: a clock that is behind fires an alert
    interval: 1m
    input_series:
      - { series: 'kaiwa_raft_clock_skew_seconds{instance="a"}', values: '-0.6x5' }
      - { series: 'kaiwa_raft_clock_skew_seconds{instance="b"}', values: '0.4x5' }
    alert_rule_test:
      - eval_time: 3m
        alertname: KaiwaRedundancyReduced
        exp_alerts:
          - exp_labels: { instance: a, severity: ticket, cause: KaiwaClockSkew }
            exp_annotations:
              summary: 'The clock of a is skewed'
              runbook: docs/operators/runbooks.md#kaiwaclockskew

  - name: a divergence, a corrupt file and a violated invariant each fire an alert at once
    interval: 1m
    input_series:
      - { series: 'kaiwa_raft_divergences_total{shard="1"}', values: '_x2 1x15' }
      - { series: 'kaiwa_storage_corruptions_total{instance="a", file="kv"}', values: '_x2 1x15' }
      - { series: 'kaiwa_storage_corruptions_total{instance="a", file="log"}', values: '_x2 0x15' }
      - { series: 'kaiwa_invariant_violations_total{instance="a"}', values: '0 0 1x15' }
    alert_rule_test:
      - eval_time: 2m
        alertname: KaiwaDataDamaged
        exp_alerts:
          - exp_labels: { shard: '1', severity: page, cause: KaiwaReplicasDiverged }
            exp_annotations:
              summary: 'Replicas of shard 1 have diverged'
              runbook: docs/operators/runbooks.md#kaiwareplicasdiverged
      - eval_time: 2m
        alertname: KaiwaDiskProblem
        exp_alerts:
          - exp_labels: { instance: a, file: kv, severity: ticket, cause: KaiwaDataCorruption }
            exp_annotations:
              summary: 'Corrupt data files on a'
              runbook: docs/operators/runbooks.md#kaiwadatacorruption
      - eval_time: 2m
        alertname: KaiwaInternalError
        exp_alerts:
          - exp_labels: { instance: a, severity: ticket, cause: KaiwaInvariantViolated }
            exp_annotations:
              summary: 'An agent exceeded their capacity, or a conversation had two assignees'
              runbook: docs/operators/runbooks.md#kaiwainvariantviolated
      - { eval_time: 15m, alertname: KaiwaDataDamaged }
      - { eval_time: 15m, alertname: KaiwaDiskProblem }
      - { eval_time: 15m, alertname: KaiwaInternalError }

  - name: a disk that fills within hours fires an alert, but one that takes days does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_storage_free_bytes{instance="a"}', values: '1000-10x20' }
      - { series: 'kaiwa_storage_free_bytes{instance="b"}', values: '100000-10x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: KaiwaDiskProblem
        exp_alerts:
          - exp_labels: { instance: a, severity: ticket, cause: KaiwaDiskFillingUp }
            exp_annotations:
              summary: 'The disk of a will be full within four hours'
              runbook: docs/operators/runbooks.md#kaiwadiskfillingup

  - name: frequent elections fire an alert, but one failover does not
    interval: 1m
    input_series:
      - { series: 'kaiwa_raft_leader_changes_total{shard="1"}', values: '0+1x20' }
      - { series: 'kaiwa_raft_leader_changes_total{shard="2"}', values: '0x5 2x14' }
    alert_rule_test:
      - eval_time: 15m
        alertname: KaiwaOverloaded
        exp_alerts:
          - exp_labels: { shard: '1', severity: ticket, cause: KaiwaFrequentLeaderChanges }
            exp_annotations:
              summary: 'The leader of shard 1 changes frequently'
              runbook: docs/operators/runbooks.md#kaiwafrequentleaderchanges

  - name: a shortage of file descriptors fires an alert
    interval: 1m
    input_series:
      - { series: 'process_open_fds{job="kaiwa", instance="a"}', values: '700x4 900x15' }
      - { series: 'process_max_fds{job="kaiwa", instance="a"}', values: '1000x20' }
    alert_rule_test:
      - { eval_time: 12m, alertname: KaiwaOverloaded }
      - eval_time: 16m
        alertname: KaiwaOverloaded
        exp_alerts:
          - exp_labels: { job: kaiwa, instance: a, severity: ticket, cause: KaiwaFileDescriptorsLow }
            exp_annotations:
              summary: 'a is running out of file descriptors'
              runbook: docs/operators/runbooks.md#kaiwafiledescriptorslow

  - name: requests that keep failing fire an alert, but those of a failover do not
    interval: 1m
    input_series:
      - { series: 'kaiwa_requests_failed_total{instance="a", reason="no_leader"}', values: '0+60x10' }
      - { series: 'kaiwa_requests_failed_total{instance="b", reason="no_leader"}', values: '0 0 100x8' }
    alert_rule_test:
      - eval_time: 9m
        alertname: KaiwaRequestErrors
        exp_alerts:
          - exp_labels: { instance: a, reason: no_leader, severity: page, cause: KaiwaRequestsFailing }
            exp_annotations:
              summary: 'Valid requests are failing on a: no_leader'
              runbook: docs/operators/runbooks.md#kaiwarequestsfailing

  - name: lasting slow commits fire a burn rate alert
    interval: 1m
    input_series:
      - { series: 'kaiwa_raft_commit_duration_seconds_bucket{le="0.25"}', values: '0+95x10' }
      - { series: 'kaiwa_raft_commit_duration_seconds_count', values: '0+100x10' }
    alert_rule_test:
      - eval_time: 10m
        alertname: KaiwaMessagesSlow
        exp_alerts:
          - exp_labels: { severity: page, cause: KaiwaLatencyBudgetBurn }
            exp_annotations:
              summary: 'Slow commits are exhausting the monthly latency budget'
              runbook: docs/operators/runbooks.md#kaiwalatencybudgetburn

  - name: an unfinished upgrade fires an alert after four hours
    interval: 1m
    input_series:
      - { series: 'kaiwa_build_info{instance="a", version="1.0.0", commit="x"}', values: '1x245' }
      - { series: 'kaiwa_build_info{instance="b", version="1.1.0", commit="y"}', values: '1x245' }
    alert_rule_test:
      - { eval_time: 235m, alertname: KaiwaMaintenanceDue }
      - eval_time: 245m
        alertname: KaiwaMaintenanceDue
        exp_alerts:
          - exp_labels: { severity: ticket, cause: KaiwaVersionMismatch }
            exp_annotations:
              summary: 'Nodes are running different builds'
              runbook: docs/operators/runbooks.md#kaiwaversionmismatch

  - name: many rejected tokens fire an alert, but a few do not
    interval: 1m
    input_series:
      - { series: 'kaiwa_auth_failures_total{reason="bad_signature"}', values: '0+1200x15' }
      - { series: 'kaiwa_auth_failures_total{reason="expired"}', values: '0+60x15' }
    alert_rule_test:
      - eval_time: 12m
        alertname: KaiwaSuspiciousActivity
        exp_alerts:
          - exp_labels: { reason: bad_signature, severity: ticket, cause: KaiwaAuthFailuresHigh }
            exp_annotations:
              summary: 'High rate of authentication failures: bad_signature'
              runbook: docs/operators/runbooks.md#kaiwaauthfailureshigh

  - name: a webhook that is an hour behind fires an alert
    interval: 1m
    input_series:
      - { series: 'kaiwa_webhook_lag_seconds{tenant="acme"}', values: '3300+60x15' }
    alert_rule_test:
      - { eval_time: 5m, alertname: KaiwaIntegrationFailing }
      - eval_time: 12m
        alertname: KaiwaIntegrationFailing
        exp_alerts:
          - exp_labels: { tenant: acme, severity: ticket, cause: KaiwaWebhookLagHigh }
            exp_annotations:
              summary: 'A webhook of acme is more than an hour behind'
              runbook: docs/operators/runbooks.md#kaiwawebhooklaghigh

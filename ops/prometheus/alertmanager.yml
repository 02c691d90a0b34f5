# An Alertmanager configuration for the rules in alerts.yml. Replace the two receivers with your own:
# https://prometheus.io/docs/alerting/latest/configuration/#receiver
#
# The Helm chart adds the labels `namespace` and `helm_release`. If other labels tell your clusters apart, use them in `group_by` and `equal`.
route:
  receiver: tickets
  # One notification lists all causes, nodes and tenants of an alert.
  group_by: [alertname, namespace, helm_release]
  group_wait: 5m
  group_interval: 1h
  repeat_interval: 24h
  routes:
    - matchers: ['severity="page"']
      receiver: pager
      group_wait: 30s
      group_interval: 5m
      repeat_interval: 4h

inhibit_rules:
  # An outage pages once. KaiwaSiteNotServing is not a source, because a fenced site can wait for days while the other one serves.
  - source_matchers: ['alertname="KaiwaUnavailable"', 'cause!="KaiwaSiteNotServing"']
    target_matchers: ['alertname=~"KaiwaRequestErrors|KaiwaMessagesSlow|KaiwaCustomersWaiting"']
    equal: [namespace, helm_release]
  # These causes explain why their node is not ready.
  - source_matchers: ['cause=~"KaiwaReplicaClosed|KaiwaReplicaRepairing|KaiwaWorkerFailing"']
    target_matchers: ['cause="KaiwaNodeNotReady"']
    equal: [namespace, helm_release, instance]

receivers:
  - name: pager
    webhook_configs:
      - url: https://pager.example/alerts
  - name: tickets
    webhook_configs:
      - url: https://tickets.example/alerts

# A pod without an IP address has no `up` series, so KaiwaNodeDown misses it. Only the chart knows how many pods to expect.
name: kaiwa-pods
rules:
  - alert: KaiwaRedundancyReduced
    labels: { severity: ticket, cause: KaiwaPodsMissing }
    expr: '(count(up{job="kaiwa"}) or vector(0)) < {{ .Values.replicas }}'
    # Long enough to move a pod and its volume to another machine.
    for: 5m
    annotations:
      summary: 'Prometheus finds {{ "{{ $value }}" }} of {{ .Values.replicas }} pods'
      runbook: docs/operators/kubernetes.md#missing-pods
  # The other rules that page need at least one scrape target.
  - alert: KaiwaUnavailable
    labels: { severity: page, cause: KaiwaAllPodsMissing }
    expr: 'absent(up{job="kaiwa"})'
    for: 2m
    annotations:
      summary: 'Prometheus finds no pods'
      runbook: docs/operators/kubernetes.md#missing-pods

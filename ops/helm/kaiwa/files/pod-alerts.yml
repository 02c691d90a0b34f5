# A pod without an IP address has no `up` series, so KaiwaNodeDown misses it. Only the chart knows how many pods to expect.
name: kaiwa-pods
rules:
  - alert: KaiwaPodsMissing
    expr: '(count(up{job="kaiwa"}) or vector(0)) < {{ .Values.replicas }}'
    # Long enough to move a pod and its volume to another machine.
    for: 5m
    labels: { severity: ticket }
    annotations:
      summary: 'Prometheus finds {{ "{{ $value }}" }} of {{ .Values.replicas }} pods'
      runbook: docs/operators/kubernetes.md#missing-pods
  # The other alerts that page need metrics from at least one pod.
  - alert: KaiwaAllPodsMissing
    expr: 'absent(up{job="kaiwa"})'
    for: 2m
    labels: { severity: page }
    annotations:
      summary: 'Prometheus finds no pods'
      runbook: docs/operators/kubernetes.md#missing-pods

# See docs/operators/kubernetes.md.

# The URL at which customers and staff reach kaiwa. The default works with `kubectl port-forward`.
publicUrl: http://localhost:8000

# The number of nodes. Three tolerate one failure, and five tolerate two. Use 1 only for evaluation.
replicas: 3
# If set, the pods with higher numbers are non-voting nodes. A pod's role cannot change while it keeps its volume.
voters: null

image:
  repository: kaiwa
  # Defaults to the chart's appVersion.
  tag: ""
  # A digest such as sha256:…, which takes precedence over the tag.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The prefix of all resource names. Defaults to the release name, followed by -kaiwa unless it contains that word.
fullnameOverride: ""

# Node settings by section, as in docs/reference/configuration.md. A change restarts the pods one at a time.
#   node:
#     trusted_proxies: [10.244.0.0/16]
#   archive:
#     url: s3://archive/kaiwa
config: {}
# Environment variables of the nodes. Use them for secret settings, such as KAIWA_ARCHIVE__SECRET_KEY.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

# The chart generates both secrets unless you name your own. Argo CD and `helm template` need your own.
keys:
  # A secret with admin-key, encryption-key and backup-key, each of at least 32 random bytes.
  existingSecret: ""
  # A secret with wrapping-key, 32 random bytes as base64, which encrypts the volumes. It is never generated, and
  # encrypted volumes always need it. Its entries are mounted in /run/kaiwa-wrapping.
  wrappingSecret: ""
ca:
  # A secret with the CA for traffic between nodes: tls.crt, and tls.key in PKCS #8 format.
  existingSecret: ""

https:
  # A secret with tls.crt, tls.key and the issuer's ca.crt. With it, the admin and API ports serve HTTPS. The certificate must name
  # *.NAME-nodes.NAMESPACE.svc, where NAME is that of the StatefulSet.
  existingSecret: ""

# Kubernetes does not allow changes to these values after the installation.
persistence:
  size: 20Gi
  # Defaults to the cluster's default class. Choose an SSD class that allows expansion.
  storageClass: ""

resources:
  requests:
    cpu: "1"
    memory: 1Gi
  limits:
    memory: 4Gi

# Refuses an upgrade that lowers `replicas`, or that starts while only some of the pods are ready.
upgradeChecks: true

# Before a pod stops, it waits for the delay, and then moves its clients to other pods over the period.
drain:
  delaySeconds: 5
  periodSeconds: 20

# `required` puts each node on a different machine. `preferred` also works in a smaller Kubernetes cluster.
antiAffinity: required
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}
serviceAccountName: ""
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

service:
  type: ClusterIP
  port: 80
  annotations: {}

# Routes the host of `publicUrl` to the public API. Also set config.node.trusted_proxies.
ingress:
  enabled: false
  className: ""
  annotations: {}
  # The secret with the host's certificate. Leave it empty if the controller has the certificate.
  tlsSecretName: ""

podDisruptionBudget:
  enabled: true

# Restricts incoming traffic. Only nodes can reach the cluster port.
networkPolicy:
  enabled: true
  # The peers that can reach the public API. An empty list allows all.
  apiFrom: []
  # The peers that can reach the admin API and the metrics, besides this release's pods.
  adminFrom:
    - namespaceSelector: {}
      podSelector:
        matchLabels:
          app.kubernetes.io/name: prometheus

# Both resources need the Prometheus Operator. Set the labels that your Prometheus selects.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}
  # The alerts or single causes to leave out, by name.
  disabled: []

# A CronJob that takes a full, encrypted backup, verifies it and deletes old ones.
backup:
  enabled: false
  schedule: "17 2 * * *"
  timeZone: Etc/UTC
  # s3://bucket/prefix, or a directory below /var/backups/kaiwa if you set existingClaim.
  location: ""
  # A secret with the bucket's AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and AWS_ENDPOINT_URL.
  existingSecret: ""
  # A PersistentVolumeClaim to mount at /var/backups/kaiwa.
  existingClaim: ""
  # How far back a restore can go.
  keep: 7d
  activeDeadlineSeconds: 21600
  resources:
    requests:
      cpu: 100m
      memory: 256Mi

# Creates the cluster from a backup, with the credentials of backup.existingSecret. It has no effect on an existing cluster.
# It needs the old cluster's keys: keys.existingSecret, or the generated secret that `helm uninstall` kept.
restore:
  location: ""
  # A time such as 2026-12-30T09:15:00Z, for a point-in-time restore.
  time: ""
  # More options for `kaiwa restore`, such as ["--undelete=My shop"].
  extraArgs: []

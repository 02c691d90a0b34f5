{{- /* Rejects values that the schema cannot explain, and unsafe upgrades. Renders nothing. */}}
{{- range $key, $_ := pick (.Values.config.node | default dict) "id" "data_dir" "cluster_advertise" }}
{{- fail (printf "config.node.%s is set by the chart" $key) }}
{{- end }}

{{- if and .Values.ingress.enabled (not (dig "node" "trusted_proxies" "" .Values.config)) }}
{{- fail "set config.node.trusted_proxies to the ingress controller's network, or all visitors share the rate limits of one address" }}
{{- end }}

{{- with .Values.backup }}
{{- $isOnClaim := and .existingClaim (hasPrefix "/var/backups/kaiwa/" .location) }}
{{- if and .enabled (not (or $isOnClaim (hasPrefix "s3://" .location))) }}
{{- fail "backup.location must be s3://bucket/prefix, or a directory below /var/backups/kaiwa with backup.existingClaim" }}
{{- end }}
{{- if and .enabled (eq .location $.Values.restore.location) }}
{{- fail "a restored cluster is a new cluster, so backup.location must differ from restore.location" }}
{{- end }}
{{- end }}

{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "kaiwa.fullname" .) }}
{{- if and $running .Values.upgradeChecks }}
{{- $replicas := int $running.spec.replicas }}
{{- $ready := dig "status" "readyReplicas" 0 $running | int }}
{{- if lt (int .Values.replicas) $replicas }}
{{- fail "before you lower replicas, run `kaiwa cluster remove-node` for the pods that go away; then pass --set upgradeChecks=false" }}
{{- end }}
{{- /* With parallel pod management, a rolling update stops the last pod even while another one is down. */}}
{{- if and $ready (lt $ready $replicas) }}
{{- fail (printf "only %d of %d pods are ready, so a restart could lose the quorum; repair them, or pass --set upgradeChecks=false" $ready $replicas) }}
{{- end }}
{{- end }}

{{- /* Rejects values that the schema cannot explain, and unsafe upgrades. Renders nothing. */}}
{{- range $key, $_ := pick (.Values.config.node | default dict) "id" "non_voting" "data_dir" "cluster_advertise" "cluster_listen" "api_listen" "admin_listen" "admin_tls" }}
{{- fail (printf "config.node.%s is set by the chart" $key) }}
{{- end }}

{{- if and .Values.https.existingSecret (dig "node" "api_tls_cert_file" "" .Values.config) }}
{{- fail "https.existingSecret provides the certificate, so remove config.node.api_tls_cert_file" }}
{{- end }}

{{- range $key, $_ := include "kaiwa.nodeLabels" . | fromYaml }}
{{- if hasKey ($.Values.podLabels | default dict) $key }}
{{- fail (printf "podLabels must not contain %s, because the chart selects its pods by that label" $key) }}
{{- end }}
{{- end }}

{{- $name := include "kaiwa.fullname" . }}
{{- if not (regexMatch "^[a-z]([-a-z0-9]*[a-z0-9])?$" $name) }}
{{- fail (printf "%q is not a valid Service name; set fullnameOverride to lowercase letters, digits and inner hyphens, starting with a letter" $name) }}
{{- end }}

{{- if and .Values.ingress.enabled (not (dig "node" "trusted_proxies" "" .Values.config)) }}
{{- fail "set config.node.trusted_proxies to the ingress controller's network, or all visitors share the rate limits of one address" }}
{{- end }}

{{- with .Values.backup }}
{{- $isOnClaim := and .existingClaim (hasPrefix "/var/backups/kaiwa/" .location) }}
{{- if and .enabled (not (or $isOnClaim (hasPrefix "s3://" .location))) }}
{{- fail "backup.location must be s3://bucket/prefix, or a directory below /var/backups/kaiwa with backup.existingClaim" }}
{{- end }}
{{- if and .enabled (eq (clean .location) ($.Values.restore.location | default "" | clean)) }}
{{- fail "a restored cluster is a new cluster, so backup.location must differ from restore.location" }}
{{- end }}
{{- end }}

{{- /* The generated keys outlive a release, so a restore under the same name can use them. */}}
{{- if and .Values.restore.location (not .Values.keys.existingSecret) (not (lookup "v1" "Secret" .Release.Namespace (include "kaiwa.keysSecret" .))) }}
{{- fail "new keys cannot decrypt the backup at restore.location; set keys.existingSecret to a secret with the old cluster's keys" }}
{{- end }}

{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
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

{{/* The prefix of resource names. It leaves room for "-backup" within a CronJob's 52 characters. */}}
{{- define "kaiwa.fullname" -}}
{{- $name := contains "kaiwa" .Release.Name | ternary .Release.Name (printf "%s-kaiwa" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 45 | trimSuffix "-" -}}
{{- end }}

{{- define "kaiwa.releaseLabels" -}}
app.kubernetes.io/name: kaiwa
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "kaiwa.nodeLabels" -}}
{{ include "kaiwa.releaseLabels" . }}
app.kubernetes.io/component: node
{{- end }}

{{- define "kaiwa.labels" -}}
{{ include "kaiwa.releaseLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: kaiwa-{{ .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "kaiwa.keysSecret" -}}
{{ .Values.keys.existingSecret | default (printf "%s-keys" (include "kaiwa.fullname" .)) }}
{{- end }}

{{- define "kaiwa.caSecret" -}}
{{ .Values.ca.existingSecret | default (printf "%s-ca" (include "kaiwa.fullname" .)) }}
{{- end }}

{{/* The DNS domain of the pods. */}}
{{- define "kaiwa.domain" -}}
{{ include "kaiwa.fullname" . }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The first three pods' host names, separated by commas. Adding more pods does not change them, so it restarts none. */}}
{{- define "kaiwa.seeds" -}}
{{- range $index := min .Values.replicas 3 | int | until -}}
{{ if $index }},{{ end }}{{ include "kaiwa.fullname" $ }}-{{ add1 $index }}.{{ include "kaiwa.domain" $ }}
{{- end }}
{{- end }}

{{/* The URL scheme of the admin and API ports. */}}
{{- define "kaiwa.scheme" -}}
{{ if .Values.https.existingSecret }}https{{ else }}http{{ end }}
{{- end }}

{{/* The volume with which a client of the admin port verifies it. It leaves out the private key. */}}
{{- define "kaiwa.adminCaVolume" -}}
- name: https
  secret:
    secretName: {{ .Values.https.existingSecret }}
    items: [{ key: ca.crt, path: ca.crt }]
{{- end }}

{{- define "kaiwa.httpsMount" -}}
- { name: https, mountPath: /run/kaiwa-https, readOnly: true }
{{- end }}

{{- define "kaiwa.adminCaEnv" -}}
- { name: KAIWA_ADMIN_CA, value: /run/kaiwa-https/ca.crt }
{{- end }}

{{- define "kaiwa.adminUrls" -}}
{{- range $index := int .Values.replicas | until -}}
{{ if $index }},{{ end }}{{ include "kaiwa.scheme" $ }}://{{ include "kaiwa.fullname" $ }}-{{ add1 $index }}.{{ include "kaiwa.domain" $ }}:9000
{{- end }}
{{- end }}

{{/* The variable for one of the keys. Takes the root context and "admin", "encryption" or "backup". */}}
{{- define "kaiwa.keyEnv" -}}
- name: KAIWA_{{ last . | upper }}_KEY
  valueFrom:
    secretKeyRef:
      name: {{ include "kaiwa.keysSecret" (first .) }}
      key: {{ last . }}-key
{{- end }}

{{/* The node settings as environment variables. */}}
{{- define "kaiwa.settings" -}}
{{- $defaults := dict
  "node" (dict "api_advertise" .Values.publicUrl)
  "auth" (dict "admin_keys" `[{ name = "ops", key_env = "KAIWA_ADMIN_KEY" }]`)
  "encryption" (dict "keys" `[{ name = "first", key_env = "KAIWA_ENCRYPTION_KEY" }]`)
  "log" (dict "format" "json") -}}
{{- if .Values.keys.wrappingSecret }}
{{- $_ := set $defaults.encryption "wrapping_key" `{ file = "/run/kaiwa-wrapping/wrapping-key" }` }}
{{- end }}
{{- range $section, $settings := mergeOverwrite $defaults (deepCopy .Values.config) }}
{{- range $key, $value := $settings }}
{{- $items := list }}
{{- range kindIs "slice" $value | ternary $value (list $value) }}
{{- /* Helm reads numbers as floats, and would print a million as 1e+06. */}}
{{- $items = append $items (kindIs "string" . | ternary . (toJson .)) }}
{{- end }}
KAIWA_{{ upper $section }}__{{ upper $key }}: {{ join "," $items | quote }}
{{- end }}
{{- end }}
{{- end }}

{{- define "kaiwa.nodeEnv" -}}
- name: POD_NAME
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
- name: KAIWA_NODE__CLUSTER_ADVERTISE
  value: $(POD_NAME).{{ include "kaiwa.domain" . }}:7000
{{- if .Values.https.existingSecret }}
- { name: KAIWA_NODE__ADMIN_TLS, value: "true" }
- { name: KAIWA_NODE__API_TLS_CERT_FILE, value: /run/kaiwa-https/tls.crt }
- { name: KAIWA_NODE__API_TLS_KEY_FILE, value: /run/kaiwa-https/tls.key }
# The certificate does not name the loopback address, which the drain hook and `kubectl exec` would use.
- name: KAIWA_ADMIN_URL
  value: https://$(POD_NAME).{{ include "kaiwa.domain" . }}:9000
{{ include "kaiwa.adminCaEnv" . }}
{{- end }}
{{ include "kaiwa.keyEnv" (list . "admin") }}
{{ include "kaiwa.keyEnv" (list . "encryption") }}
{{- if dig "log_archive" "url" "" .Values.config }}
- name: KAIWA_LOG_ARCHIVE__BACKUP_KEY
  valueFrom:
    secretKeyRef:
      name: {{ include "kaiwa.keysSecret" . }}
      key: backup-key
{{- end }}
{{- with .Values.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "kaiwa.nodeEnvFrom" -}}
- configMapRef:
    name: {{ include "kaiwa.fullname" . }}
{{- with .Values.extraEnvFrom }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "kaiwa.nodeMounts" -}}
- { name: data, mountPath: /var/lib/kaiwa }
- { name: identity, mountPath: /etc/kaiwa }
- { name: tmp, mountPath: /tmp }
{{- if .Values.https.existingSecret }}
{{ include "kaiwa.httpsMount" . }}
{{- end }}
{{- if .Values.keys.wrappingSecret }}
- { name: wrapping, mountPath: /run/kaiwa-wrapping, readOnly: true }
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The fields that all containers share. */}}
{{- define "kaiwa.container" -}}
{{- with .Values.image -}}
image: "{{ .repository }}{{ if .digest }}@{{ .digest }}{{ else }}:{{ .tag | default $.Chart.AppVersion }}{{ end }}"
imagePullPolicy: {{ .pullPolicy }}
{{- end }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}

{{/* The fields that all pods share. */}}
{{- define "kaiwa.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $field, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" "serviceAccountName" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

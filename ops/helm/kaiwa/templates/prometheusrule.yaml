{{- if .Values.prometheusRule.enabled }}
{{- /* Each selector is limited to this release. Otherwise, a healthy cluster in the same Prometheus would hide this one's problems. */}}
{{- $selector := `\b(kaiwa[_:][\w:]+|process_\w+|up)\b(?:\{([^}]*)\})?` }}
{{- $scoped := printf `${1}{namespace=%q,helm_release=%q,${2}}` .Release.Namespace .Release.Name }}
{{- $labels := dict "namespace" .Release.Namespace "helm_release" .Release.Name }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "kaiwa.fullname" . }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaiwa.labels" . | nindent 4 }}
    {{- with .Values.prometheusRule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  groups:
    {{- $standard := (.Files.Get "files/alerts.yml" | fromYaml).groups | required "files/alerts.yml must link to ops/prometheus/alerts.yml" }}
    {{- range tpl (.Files.Get "files/pod-alerts.yml") . | fromYaml | append $standard }}
    {{- $rules := list }}
    {{- range .rules }}
    {{- $disabled := $.Values.prometheusRule.disabled }}
    {{- if not (or (has .alert $disabled) (has (dig "labels" "cause" "" .) $disabled)) }}
    {{- $expr := regexReplaceAll $selector .expr $scoped | replace ",}" "}" }}
    {{- $rules = append $rules (mergeOverwrite . (dict "expr" $expr "labels" $labels)) }}
    {{- end }}
    {{- end }}
    {{- set . "rules" $rules | list | toYaml | nindent 4 }}
    {{- end }}
{{- end }}

{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "kaiwa.fullname" . }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaiwa.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  # The alerts and dashboards expect job="kaiwa".
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "kaiwa.nodeLabels" . | nindent 6 }}
  endpoints:
    - port: admin
      path: /metrics
      {{- with .Values.https.existingSecret }}
      scheme: https
      tlsConfig:
        ca:
          secret: { name: {{ . }}, key: ca.crt }
        # Prometheus connects to IP addresses, and all pods have the same certificate.
        serverName: {{ include "kaiwa.fullname" $ }}-1.{{ include "kaiwa.domain" $ }}
      {{- end }}
      interval: {{ .Values.serviceMonitor.interval }}
      # Some of kaiwa's metrics have their own `service` label.
      honorLabels: true
      relabelings:
        # A pod's IP address changes with each restart.
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
        - action: replace
          replacement: {{ quote .Release.Name }}
          targetLabel: helm_release
{{- end }}

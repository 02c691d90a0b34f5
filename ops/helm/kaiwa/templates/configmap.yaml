apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kaiwa.fullname" . }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaiwa.labels" . | nindent 4 }}
data: {{- include "kaiwa.settings" . | trim | nindent 2 }}

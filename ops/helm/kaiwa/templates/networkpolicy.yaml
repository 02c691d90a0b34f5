{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "kaiwa.fullname" . }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaiwa.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "kaiwa.nodeLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: 7000
      from:
        - podSelector:
            matchLabels: {{- include "kaiwa.nodeLabels" . | nindent 14 }}
    - ports:
        - port: 8000
      {{- with .Values.networkPolicy.apiFrom }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    - ports:
        - port: 9000
      from:
        - podSelector:
            matchLabels: {{- include "kaiwa.releaseLabels" . | nindent 14 }}
        {{- with .Values.networkPolicy.adminFrom }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}

apiVersion: v1
kind: Service
metadata:
  name: {{ include "kaiwa.fullname" . }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaiwa.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "kaiwa.nodeLabels" . | nindent 4 }}
  ports:
    - { name: api, port: {{ .Values.service.port }}, targetPort: api{{ if .Values.https.existingSecret }}, appProtocol: https{{ end }} }
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kaiwa.fullname" . }}-nodes
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaiwa.labels" . | nindent 4 }}
    app.kubernetes.io/component: node
spec:
  clusterIP: None
  # A pod becomes ready only after its peers have reached it.
  publishNotReadyAddresses: true
  selector: {{- include "kaiwa.nodeLabels" . | nindent 4 }}
  ports:
    - { name: cluster, port: 7000 }
    - { name: admin, port: 9000 }

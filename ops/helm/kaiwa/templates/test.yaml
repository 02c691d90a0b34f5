apiVersion: v1
kind: Pod
metadata:
  name: {{ include "kaiwa.fullname" . }}-doctor
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaiwa.labels" . | nindent 4 }}
    app.kubernetes.io/component: doctor
  annotations:
    helm.sh/hook: test
spec:
  {{- include "kaiwa.pod" . | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: doctor
      {{- include "kaiwa.container" . | nindent 6 }}
      args:
        - doctor
        - --remote
        - --admin={{ include "kaiwa.adminUrls" . }}
      env:
        {{- include "kaiwa.keyEnv" (list . "admin") | nindent 8 }}
        {{- if .Values.https.existingSecret }}
        {{- include "kaiwa.adminCaEnv" . | nindent 8 }}
      volumeMounts: {{- include "kaiwa.httpsMount" . | nindent 8 }}
        {{- end }}
      resources:
        requests: { cpu: 10m, memory: 64Mi }
        limits: { memory: 512Mi }
  {{- if .Values.https.existingSecret }}
  volumes: {{- include "kaiwa.adminCaVolume" . | nindent 4 }}
  {{- end }}

{{- if .Values.backup.enabled }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "kaiwa.fullname" . }}-backup
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaiwa.labels" . | nindent 4 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  timeZone: {{ quote .Values.backup.timeZone }}
  # Pruning must not overlap with another backup.
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: {{ int .Values.backup.activeDeadlineSeconds }}
      template:
        metadata:
          labels:
            {{- include "kaiwa.releaseLabels" . | nindent 12 }}
            app.kubernetes.io/component: backup
        spec:
          {{- include "kaiwa.pod" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "kaiwa.container" . | nindent 14 }}
              command: [sh, -ec]
              args:
                - |
                  kaiwa backup create --full "$LOCATION"
                  kaiwa backup prune --keep {{ .Values.backup.keep }} "$LOCATION"
              env:
                - name: LOCATION
                  value: {{ quote .Values.backup.location }}
                - name: KAIWA_ADMIN_URL
                  value: {{ include "kaiwa.adminUrls" . }}
                {{- include "kaiwa.keyEnv" (list . "admin") | nindent 16 }}
                {{- include "kaiwa.keyEnv" (list . "backup") | nindent 16 }}
                {{- if .Values.https.existingSecret }}
                {{- include "kaiwa.adminCaEnv" . | nindent 16 }}
                {{- end }}
              {{- with .Values.backup.existingSecret }}
              envFrom:
                - secretRef:
                    name: {{ . }}
              {{- end }}
              resources: {{- toYaml .Values.backup.resources | nindent 16 }}
              volumeMounts:
                - { name: tmp, mountPath: /tmp }
                {{- if .Values.https.existingSecret }}
                {{- include "kaiwa.httpsMount" . | nindent 16 }}
                {{- end }}
                {{- if .Values.backup.existingClaim }}
                - { name: backups, mountPath: /var/backups/kaiwa }
                {{- end }}
          volumes:
            - name: tmp
              emptyDir: {}
            {{- if .Values.https.existingSecret }}
            {{- include "kaiwa.adminCaVolume" . | nindent 12 }}
            {{- end }}
            {{- with .Values.backup.existingClaim }}
            - name: backups
              persistentVolumeClaim:
                claimName: {{ . }}
            {{- end }}
{{- end }}

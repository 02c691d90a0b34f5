apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "kaiwa.fullname" . }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaiwa.labels" . | nindent 4 }}
spec:
  serviceName: {{ include "kaiwa.fullname" . }}-nodes
  replicas: {{ .Values.replicas }}
  ordinals:
    start: 1
  # No pod becomes ready without a quorum, so all start together. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels: {{- include "kaiwa.nodeLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "kaiwa.nodeLabels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        checksum/settings: {{ include "kaiwa.settings" . | sha256sum }}
        kubectl.kubernetes.io/default-container: kaiwa
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "kaiwa.pod" . | nindent 6 }}
      # The gradual drain and its timeout, then the node's own drain after SIGTERM, and time to close storage.
      terminationGracePeriodSeconds: {{ add .Values.drain.delaySeconds .Values.drain.periodSeconds 20 (dig "node" "drain_timeout_s" 20 .Values.config) 15 }}
      affinity:
        podAntiAffinity:
          {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "kaiwa.nodeLabels" . | fromYaml)) }}
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: {{- list $term | toYaml | nindent 12 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {{- toYaml $term | nindent 16 }}
          {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "kaiwa.nodeLabels" . | nindent 14 }}
      initContainers:
        - name: identity
          {{- include "kaiwa.container" . | nindent 10 }}
          command: [sh, -c]
          args:
            - | {{- .Files.Get "files/identity.sh" | trim | nindent 14 }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            {{- with .Values.voters }}
            - name: VOTERS
              value: {{ quote . }}
            {{- end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            {{- include "kaiwa.nodeMounts" . | nindent 12 }}
            - { name: ca, mountPath: /run/kaiwa-ca, readOnly: true }
        {{- if .Values.restore.location }}
        - name: restore
          {{- include "kaiwa.container" . | nindent 10 }}
          command: [sh, -c]
          args:
            - | {{- .Files.Get "files/restore.sh" | trim | nindent 14 }}
            # The script's $0.
            - restore
            {{- range .Values.restore.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            {{- include "kaiwa.nodeEnv" . | nindent 12 }}
            {{- include "kaiwa.keyEnv" (list . "backup") | nindent 12 }}
            - name: RESTORE_LOCATION
              value: {{ quote .Values.restore.location }}
            - name: RESTORE_TIME
              value: {{ quote .Values.restore.time }}
            - name: ADMIN_SCHEME
              value: {{ include "kaiwa.scheme" . }}
            - name: OTHER_SEEDS
              value: {{ include "kaiwa.seeds" . | splitList "," | rest | join " " | quote }}
          envFrom:
            {{- include "kaiwa.nodeEnvFrom" . | nindent 12 }}
            {{- with .Values.backup.existingSecret }}
            - secretRef:
                name: {{ . }}
            {{- end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts: {{- include "kaiwa.nodeMounts" . | nindent 12 }}
        {{- end }}
      containers:
        - name: kaiwa
          {{- include "kaiwa.container" . | nindent 10 }}
          args:
            - serve
            - --config=/etc/kaiwa/node.toml
            - --join={{ include "kaiwa.seeds" . }}
          env: {{- include "kaiwa.nodeEnv" . | nindent 12 }}
          envFrom: {{- include "kaiwa.nodeEnvFrom" . | nindent 12 }}
          ports:
            - { name: cluster, containerPort: 7000 }
            - { name: api, containerPort: 8000 }
            - { name: admin, containerPort: 9000 }
          # The node opens its replicas before it responds, which can take a while with a large data directory.
          startupProbe:
            httpGet: { path: /livez, port: admin, scheme: {{ include "kaiwa.scheme" . | upper }} }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: { path: /livez, port: admin, scheme: {{ include "kaiwa.scheme" . | upper }} }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: admin, scheme: {{ include "kaiwa.scheme" . | upper }} }
            periodSeconds: 3
            timeoutSeconds: 3
          {{- if ge (int .Values.replicas) 3 }}
          lifecycle:
            preStop:
              exec:
                command: [kaiwa, cluster, drain, --delay={{ .Values.drain.delaySeconds }}s, --period={{ .Values.drain.periodSeconds }}s, --timeout=20s]
          {{- end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts: {{- include "kaiwa.nodeMounts" . | nindent 12 }}
      volumes:
        - name: ca
          secret:
            secretName: {{ include "kaiwa.caSecret" . }}
            defaultMode: 0440
        {{- with .Values.https.existingSecret }}
        - name: https
          secret:
            secretName: {{ . }}
            defaultMode: 0440
        {{- end }}
        - name: identity
          emptyDir: { medium: Memory }
        - name: tmp
          emptyDir: {}
        {{- with .Values.keys.wrappingSecret }}
        - name: wrapping
          secret:
            secretName: {{ quote . }}
            defaultMode: 0440
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}

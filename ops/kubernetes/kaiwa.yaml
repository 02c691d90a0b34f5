# A three-node kaiwa cluster for Kubernetes 1.31 or later. See docs/operators/kubernetes.md for the setup.
# Nodes address each other by DNS name, so pods can be rescheduled anywhere.
apiVersion: v1
kind: Service
metadata:
  name: kaiwa
  labels: { app: kaiwa }
spec:
  # Each pod needs a DNS name before it is ready, because it becomes ready only after reaching its peers.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: kaiwa }
  ports:
    - { name: cluster, port: 7000 }
    - { name: admin, port: 9000 }
---
# The public API for customers and agents. Point your ingress at this service.
apiVersion: v1
kind: Service
metadata:
  name: kaiwa-api
  labels: { app: kaiwa }
spec:
  selector: { app: kaiwa }
  ports:
    - { name: api, port: 80, targetPort: api }
---
# Allows only one pod to be evicted at a time, which preserves quorum.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kaiwa
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: kaiwa }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kaiwa
  labels: { app: kaiwa }
spec:
  serviceName: kaiwa
  replicas: 3
  # Names the pods kaiwa-1 to kaiwa-3, to match the node IDs.
  ordinals: { start: 1 }
  # Starts all pods together, because none becomes ready without a quorum. Rolling updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: { app: kaiwa }
  template:
    metadata:
      labels: { app: kaiwa }
    spec:
      # Must exceed `node.drain_timeout_s`, so that the node can drain before it is killed.
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: { app: kaiwa }
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: kaiwa }
      containers:
        - name: kaiwa
          image: kaiwa:0.1.0
          env:
            - name: KAIWA_NODE__ID
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" }
            - { name: KAIWA_NODE__CLUSTER_ADVERTISE, value: "kaiwa-$(KAIWA_NODE__ID).kaiwa:7000" }
            - { name: KAIWA_NODE__API_ADVERTISE, value: "https://chat.example" }
            - { name: KAIWA_TLS__CERT_FILE, value: "/etc/kaiwa/certs/node-$(KAIWA_NODE__ID).pem" }
            - { name: KAIWA_TLS__KEY_FILE, value: "/etc/kaiwa/certs/node-$(KAIWA_NODE__ID).key" }
            - { name: KAIWA_AUTH__ADMIN_KEYS, value: '[{ name = "ops", key_env = "KAIWA_ADMIN_KEY" }]' }
            - { name: KAIWA_ENCRYPTION__KEYS, value: '[{ name = "first", key_env = "KAIWA_ENCRYPTION_KEY" }]' }
            - { name: KAIWA_LOG__FORMAT, value: json }
            - name: KAIWA_ENCRYPTION_KEY
              valueFrom:
                secretKeyRef: { name: kaiwa-encryption, key: key }
            - name: KAIWA_ADMIN_KEY
              valueFrom:
                secretKeyRef: { name: kaiwa-admin, key: key }
            # To keep the archive in a bucket instead of on every pod's volume (docs/operators/archive.md):
            # - { name: KAIWA_ARCHIVE__URL, value: "s3://archive/kaiwa" }
            # - { name: KAIWA_ARCHIVE__ACCESS_KEY, valueFrom: { secretKeyRef: { name: kaiwa-archive, key: access-key } } }
            # - { name: KAIWA_ARCHIVE__SECRET_KEY, valueFrom: { secretKeyRef: { name: kaiwa-archive, key: secret-key } } }
          ports:
            - { name: cluster, containerPort: 7000 }
            - { name: api, containerPort: 8000 }
            - { name: admin, containerPort: 9000 }
          # The node opens its replicas before it responds, which can take a while with a large data directory.
          startupProbe:
            httpGet: { path: /livez, port: admin }
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: { path: /livez, port: admin }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: admin }
            periodSeconds: 3
            timeoutSeconds: 3
          resources:
            requests: { cpu: "1", memory: 1Gi }
            limits: { memory: 4Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/kaiwa }
            - { name: certs, mountPath: /etc/kaiwa/certs, readOnly: true }
      volumes:
        - name: certs
          secret: { secretName: kaiwa-certs, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        # Also holds the archive and the search index, which grow with history. Use a storage class that allows expansion.
        resources:
          requests: { storage: 20Gi }

{{- /*
The volumes are useless without these secrets, so both outlive the release. They are immutable because `lookup` finds nothing
under `helm template`: applying newly generated keys then fails, instead of destroying the old ones.
*/}}
{{- if not .Values.keys.existingSecret }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "kaiwa.fullname" . }}-keys
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaiwa.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
immutable: true
data:
  {{- with lookup "v1" "Secret" .Release.Namespace (include "kaiwa.keysSecret" .) }}
  {{- toYaml .data | nindent 2 }}
  {{- else }}
  admin-key: {{ randAlphaNum 48 | b64enc }}
  encryption-key: {{ randAlphaNum 48 | b64enc }}
  backup-key: {{ randAlphaNum 48 | b64enc }}
  {{- end }}
{{- end }}
{{- if not .Values.ca.existingSecret }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "kaiwa.fullname" . }}-ca
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaiwa.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
type: kubernetes.io/tls
immutable: true
data:
  {{- with lookup "v1" "Secret" .Release.Namespace (include "kaiwa.caSecret" .) }}
  {{- toYaml .data | nindent 2 }}
  {{- else }}
  {{- /* Ed25519 is the only type of key that Helm writes in PKCS #8 format. */}}
  {{- $ca := genPrivateKey "ed25519" | genCAWithKey "kaiwa cluster authority" 3650 }}
  tls.crt: {{ b64enc $ca.Cert }}
  tls.key: {{ b64enc $ca.Key }}
  {{- end }}
{{- end }}

apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "holdfast.selector" . | nindent 4 }}
  annotations: {{ toJson .Values.serviceAccountAnnotations }}
{{- range $name, $scale := .Values.scaleCommands }}
{{- $metadata := dict "name" (printf "%s-%s" $.Release.Name $name) "namespace" ($scale.namespace | default $.Release.Namespace) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{ toJson $metadata }}
rules:
  - { apiGroups: [apps], resources: [deployments/scale], resourceNames: [{{ quote $scale.deployment }}], verbs: [patch] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{ toJson $metadata }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $metadata.name }} }
subjects:
  - { kind: ServiceAccount, name: {{ $.Release.Name }}, namespace: {{ quote $.Release.Namespace }} }
{{- end }}

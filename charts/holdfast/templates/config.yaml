{{- $commands := deepCopy .Values.commands }}
{{- range $name, $scale := .Values.scaleCommands }}
{{- $run := list "/bin/sh" "/run/holdfast/scale.sh" ($scale.namespace | default $.Release.Namespace) $scale.deployment (toString $scale.replicas) }}
{{- $_ := set $commands $name (dict "run" $run) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "holdfast.selector" . | nindent 4 }}
data:
  holdfast.yaml: {{ toJson .Values.topology }}
  commands.yaml: {{ toYaml $commands | toJson }}
  scale.sh: {{ .Files.Get "scale.sh" | toJson }}
{{- if not .Values.existingSecret }}
{{- if not .Values.secrets }}
{{- fail (printf "the secrets are missing: add -f %s.secrets.yaml from \"holdfast config kubernetes\", or set existingSecret" .Values.region) }}
{{- end }}
{{- $secrets := dict .Release.Name .Values.secrets }}
{{- range $host, $files := .Values.hostSecrets }}
{{- $_ := set $secrets (printf "%s-%s" $.Release.Name $host) $files }}
{{- end }}
{{- range $secret, $files := $secrets }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  labels: {{- include "holdfast.selector" $ | nindent 4 }}
data:
  {{- range $name, $text := $files }}
  {{ quote $name }}: {{ b64enc $text | quote }}
  {{- end }}
{{- end }}
{{- end }}

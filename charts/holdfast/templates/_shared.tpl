{{- define "holdfast.selector" -}}
app.kubernetes.io/name: holdfast
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "holdfast.secretName" -}}
{{ .Values.existingSecret | default .Release.Name | quote }}
{{- end }}

{{/* What the hosts' pods and the jobs' pods share. */}}
{{- define "holdfast.pod" -}}
# A Service named etcd or holdfast would otherwise set variables that these programs read.
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
tolerations: {{ toJson .Values.tolerations }}
{{- end }}

{{- define "holdfast.container" -}}
image: {{ .Values.image | quote }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{- define "holdfast.configVolume" -}}
- name: config
  projected:
    sources:
      - configMap: { name: {{ .Release.Name }} }
      {{- with .Values.tokenSecret }}
      - secret: { name: {{ quote . }} }
      {{- end }}
{{- end }}

{{/* Also without the value, as after "helm upgrade --reuse-values" from 0.4.0. */}}
{{- define "holdfast.isGuarded" -}}
{{ if ne (toString .Values.guardUpgrades) "false" }}true{{ end }}
{{- end }}

{{/* Helm recreates a hook's Job. "kubectl apply" can neither change a Job nor run it again, so rendered ones get new names. */}}
{{- define "holdfast.jobSuffix" -}}
{{ if not .Release.IsUpgrade }}-{{ randAlphaNum 4 | lower }}{{ end }}
{{- end }}

{{- $sets := list }}
{{- range $name, $host := .Values.hosts }}
{{- if $host.ports.agent }}
{{- $sets = append $sets (printf "%s-%s" $.Release.Name $name) }}
{{- end }}
{{- end }}
{{- if and $sets (include "holdfast.isGuarded" .) }}
{{- $name := printf "%s-upgrade" .Release.Name }}
apiVersion: v1
kind: ServiceAccount
metadata: { name: {{ $name }} }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: {{ $name }}-pods }
rules:
  - { apiGroups: [apps], resources: [statefulsets], resourceNames: {{ toJson $sets }}, verbs: [get, patch] }
  - { apiGroups: [""], resources: [pods], resourceNames: [{{ join "-0, " $sets }}-0], verbs: [get, delete] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: {{ $name }}-pods }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-pods }
subjects:
  - { kind: ServiceAccount, name: {{ $name }} }
---
# Replaces each outdated pod once the other hosts can do without it, or fails with the reason.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}{{ include "holdfast.jobSuffix" . }}
  labels: { holdfast/job: upgrade }
  annotations:
    helm.sh/hook: post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation
    helm.sh/hook-output-log-policy: hook-succeeded,hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: {{ mul (len $sets) (add 300 (mul 3 .Values.handoverSeconds)) }}
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels: {{ merge (dict "holdfast/job" "upgrade") .Values.podLabels | toJson }}
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      serviceAccountName: {{ $name }}
      restartPolicy: Never
      containers:
        - name: upgrade
          {{- include "holdfast.container" . | nindent 10 }}
          resources: { requests: { cpu: 50m, memory: 256Mi }, limits: { memory: 512Mi } }
          args:
            - sh
            - -ec
            - |
              cd /usr/lib/holdfast
              program=dist/src/cli/kubernetes/upgrade-main.js
              [ -e $program ] || { echo "No pod was replaced: this chart needs an image of Holdfast 0.5.0 or later."; exit 1; }
              exec bin/node $program {{ int .Values.handoverSeconds }} {{ join " " $sets }}
          env:
            - { name: NODE_EXTRA_CA_CERTS, value: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt }
            {{- if .Values.tokenSecret }}
            - { name: HOLDFAST_TOKEN_FILE, value: /run/holdfast/token }
            {{- end }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/holdfast }
            - { name: config, mountPath: /run/holdfast, readOnly: true }
            - { name: secrets, mountPath: /run/holdfast/secrets, readOnly: true }
      volumes:
        - { name: data, emptyDir: { medium: Memory } }
        {{- include "holdfast.configVolume" . | nindent 8 }}
        - { name: secrets, secret: { secretName: {{ include "holdfast.secretName" . }} } }
{{- end }}

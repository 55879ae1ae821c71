{{- if .Values.applyTopology }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-apply
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
data:
  next.yaml: {{ toJson .Values.topology }}
---
# Runs before Helm changes anything. If the agents refuse the topology or roll it back, the release stays as it was.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-apply{{ include "holdfast.jobSuffix" . }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation
    helm.sh/hook-output-log-policy: hook-succeeded,hook-failed
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels: {{ toJson .Values.podLabels }}
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      automountServiceAccountToken: false
      restartPolicy: Never
      containers:
        - name: apply
          {{- include "holdfast.container" . | nindent 10 }}
          resources: { requests: { cpu: 50m, memory: 256Mi }, limits: { memory: 512Mi } }
          args:
            - sh
            - -ec
            - |
              cd /run/holdfast
              if [ ! -e holdfast.yaml ] || cmp -s holdfast.yaml next.yaml; then
                echo "The release already has this topology. Pods apply a change of it themselves."
                exit
              fi
              if [ ! -e trust__authority.key ] && [ ! -e admin-token ]; then
                echo "This region may not change the topology. The release of a region with a database applies it."
                exit
              fi
              mkdir -p /var/lib/holdfast/config/secrets/trust
              for file in trust__*; do [ ! -e "$file" ] || cp "$file" "/etc/holdfast/secrets/trust/${file#trust__}"; done
              cp {{ if .Values.tokenSecret }}admin-token{{ else }}token{{ end }} /etc/holdfast/secrets/token
              cp next.yaml /etc/holdfast/holdfast.yaml
              refusals=$(holdfast apply /etc/holdfast/holdfast.yaml --dry-run --json 2> /dev/null | sed -n '/^  "refused": \[$/,/^  ]/ { /^    /p }')
              if ! printf '%s\n' "$refusals" | grep -qv 'postgres\.allow'; then
                echo "This topology adds a command or library. The pods apply it once every region with a database has mounted it: check their logs."
                exit
              fi
              isRollingOut() { holdfast status --json | grep -q '"onItsWay"'; }
              apply() { holdfast apply /etc/holdfast/holdfast.yaml --reason "Helm release {{ .Release.Name }} in {{ .Values.region }}"; }
              apply && exit
              # Another region may have begun to apply the same change.
              [ $? = 5 ] || exit 1
              for _ in $(seq 30); do isRollingOut || break; sleep 3; done
              apply
          volumeMounts:
            - { name: config, mountPath: /run/holdfast, readOnly: true }
            - { name: data, mountPath: /var/lib/holdfast }
      volumes:
        - { name: data, emptyDir: { medium: Memory } }
        - name: config
          projected:
            sources:
              - configMap: { name: {{ .Release.Name }}-apply }
              # Optional, because Argo CD runs upgrade hooks before the first installation too.
              - configMap: { name: {{ .Release.Name }}, optional: true }
              - secret: { name: {{ include "holdfast.secretName" . }}, optional: true }
              {{- with .Values.tokenSecret }}
              - secret: { name: {{ quote . }}, items: [{ key: token, path: admin-token }] }
              {{- end }}
{{- end }}

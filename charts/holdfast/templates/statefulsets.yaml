{{- $etcd := .Values.etcd | default dict }}
{{- $resources := dict "etcd" $etcd.resources "edge" (.Values.edge | default dict).resources }}
{{- range list .Values.resources $resources.etcd $resources.edge }}
{{- if dig "limits" "cpu" "" (. | default dict) }}
{{- fail "remove resources.limits.cpu: throttling delays lease renewals, and fences a healthy primary" }}
{{- end }}
{{- end }}
{{- $peerNetworks := dict "name" "HOLDFAST_PEER_NETWORKS" "value" (join "," .Values.peerNetworks) | toJson }}
{{- $scripts := "/usr/lib/holdfast/charts/holdfast" }}
{{- $handover := mul .Values.handoverSeconds (len .Values.hosts) }}
{{- range $name, $host := .Values.hosts }}
{{- $fullName := printf "%s-%s" $.Release.Name $name }}
{{- if gt (len $fullName) 52 }}
{{- fail (printf "%s is longer than the 52 characters that a StatefulSet's name may have: use a shorter release name" $fullName) }}
{{- end }}
{{- $zone := ternary (dict "topology.kubernetes.io/zone" $host.zone) dict (hasKey $host "zone") }}
{{- $annotations := merge (dict "kubectl.kubernetes.io/default-container" "holdfast") $.Values.podAnnotations }}
{{- /* Without an agent, an edge reads the topology only when it starts. */}}
{{- if not $host.ports.agent }}
{{- $_ := set $annotations "holdfast/topology" (sha256sum $.Values.topology) }}
{{- end }}
{{- $any := ternary "::" "0.0.0.0" (contains ":" $host.address) }}
{{- $listen := dict "name" "HOLDFAST_LISTEN" "value" (printf "%s=%s" $host.address $any) | toJson }}
{{- $secret := $.Values.existingSecret | default $.Release.Name }}
{{- if $host.ownSecret }}
{{- $secret = printf "%s-%s" $secret $name }}
{{- end }}
{{- $sidecars := list }}
{{- range list "etcd" "edge" }}
{{- if and $host.ports.agent (hasKey $host.ports .) }}
{{- $sidecars = append $sidecars . }}
{{- end }}
{{- end }}
{{- if $host.ports.etcd }}
---
# Not in volumeClaimTemplates, which an existing StatefulSet cannot change.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: etcd-{{ $fullName }}-0
  labels: {{- include "holdfast.selector" $ | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: {{ dig "storage" "size" "5Gi" $etcd | quote }} } }
  {{- with dig "storage" "className" "" $etcd | default $.Values.storage.className }}
  storageClassName: {{ quote . }}
  {{- end }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $fullName }}
  labels: {{- include "holdfast.selector" $ | nindent 4 }}
spec:
  # A host is one pod with one address. Add hosts in holdfast.yaml.
  replicas: 1
  serviceName: {{ $fullName }}
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
    # With 1, a new template stops no pod: the upgrade job decides when.
    rollingUpdate: { partition: {{ if and $host.ports.agent (include "holdfast.isGuarded" $) }}1{{ else }}0{{ end }} }
  selector:
    matchLabels:
      {{- include "holdfast.selector" $ | nindent 6 }}
      holdfast/host: {{ quote $name }}
  template:
    metadata:
      annotations: {{ toJson $annotations }}
      labels:
        {{- include "holdfast.selector" $ | nindent 8 }}
        holdfast/host: {{ quote $name }}
        {{- range $key, $value := $.Values.podLabels }}
        {{ quote $key }}: {{ quote $value }}
        {{- end }}
    spec:
      {{- include "holdfast.pod" $ | nindent 6 }}
      serviceAccountName: {{ $.Release.Name }}
      automountServiceAccountToken: {{ not (empty $.Values.scaleCommands) }}
      priorityClassName: {{ quote $.Values.priorityClassName }}
      terminationGracePeriodSeconds: {{ add $handover 90 }}
      nodeSelector: {{ merge dict ($host.nodeSelector | default $zone) $.Values.nodeSelector | toJson }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "holdfast.selector" $ | nindent 20 }}
      {{- if $sidecars }}
      initContainers:
        - name: volumes
          {{- include "holdfast.container" $ | nindent 10 }}
          resources: {{ toJson $.Values.resources }}
          args:
            - sh
            - {{ $scripts }}/volumes.sh
            - /var/lib/holdfast
            - /mnt/etcd
            {{- with $host.edgeDirectory }}
            - /var/lib/holdfast/edge.d
            - {{ printf "/var/lib/holdfast/%s" . | quote }}
            {{- end }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/holdfast }
            {{- if $host.ports.etcd }}
            - { name: etcd, mountPath: /mnt/etcd }
            {{- end }}
      {{- end }}
      containers:
        # Agent, fencer and PostgreSQL: the fencer must see PostgreSQL's processes, and PostgreSQL must not outlive it.
        - name: holdfast
          {{- include "holdfast.container" $ | nindent 10 }}
          resources: {{ toJson $.Values.resources }}
          env:
            - { name: HOLDFAST_HOST, value: {{ quote $name }} }
            - {{ $listen }}
            - {{ $peerNetworks }}
            - { name: HOLDFAST_SIDECARS, value: {{ join "," $sidecars | quote }} }
            - { name: HOLDFAST_APPLY_TOPOLOGY, value: {{ quote $.Values.applyTopology }} }
            - { name: HOLDFAST_HANDOVER, value: "{{ $handover }}s" }
            - { name: HOLDFAST_COMMANDS, value: /run/holdfast/commands.yaml }
            {{- if $.Values.tokenSecret }}
            - { name: HOLDFAST_TOKEN_FILE, value: /run/holdfast/token }
            {{- end }}
            {{- range $.Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            {{- range $portName, $port := merge dict $host.ports $host.clientPorts }}
            - { name: {{ $portName }}, containerPort: {{ $port }} }
            {{- end }}
          # No liveness or startup probe: a process that exits or hangs is restarted inside its container, without PostgreSQL.
          readinessProbe:
            httpGet: { path: /readyz, port: {{ ternary "edge" "agent" (hasKey $host.ports "edge") }} }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          volumeMounts:
            - { name: data, mountPath: /var/lib/holdfast }
            - { name: config, mountPath: /run/holdfast, readOnly: true }
            - { name: secrets, mountPath: /run/holdfast/secrets, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            - { name: shm, mountPath: /dev/shm }
            {{- if $host.ports.etcd }}
            - { name: etcd, mountPath: /var/lib/holdfast/etcd, subPath: etcd }
            {{- end }}
            {{- if $sidecars }}
            - { name: sidecar-commands, mountPath: /var/lib/holdfast/sidecars/commands }
            - { name: sidecar-requests, mountPath: /var/lib/holdfast/sidecars/requests }
            {{- end }}
            {{- range $.Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
        {{- range $sidecar := $sidecars }}
        - name: {{ $sidecar }}
          {{- include "holdfast.container" $ | nindent 10 }}
          resources: {{ get $resources $sidecar | default dict | toJson }}
          args: [sh, {{ $scripts }}/sidecar.sh, {{ $sidecar }}]
          env:
            - {{ $listen }}
            - {{ $peerNetworks }}
            {{- /* extraEnv may hold the credentials of an archive. */}}
            {{- range $.Values.extraEnv }}
            {{- if not (hasPrefix "AWS_" .name) }}
            - {{ toJson . }}
            {{- end }}
            {{- end }}
          volumeMounts:
            - { name: sidecar-commands, mountPath: /run/sidecar/commands, readOnly: true }
            - { name: sidecar-requests, mountPath: /run/sidecar/requests }
            {{- if eq $sidecar "etcd" }}
            - { name: data, mountPath: /var/lib/holdfast, readOnly: true }
            - { name: etcd, mountPath: /var/lib/holdfast/etcd, subPath: etcd }
            {{- else }}
            - { name: edge-tmp, mountPath: /tmp }
            {{- with $host.edgeDirectory }}
            - { name: data, mountPath: /var/lib/holdfast/edge.d, subPath: edge.d, readOnly: true }
            - { name: data, mountPath: {{ printf "/var/lib/holdfast/%s" . | quote }}, subPath: {{ quote . }} }
            {{- else }}
            - { name: data, mountPath: /var/lib/holdfast }
            - { name: secrets, mountPath: /run/holdfast/secrets, readOnly: true }
            {{- end }}
            {{- range $.Values.extraVolumeMounts }}
            {{- if not (regexMatch "^/(run|var/lib)/holdfast/" .mountPath | and $host.edgeDirectory) }}
            - {{ toJson . }}
            {{- end }}
            {{- end }}
            {{- end }}
        {{- end }}
      volumes:
        {{- include "holdfast.configVolume" $ | nindent 8 }}
        - { name: secrets, secret: { secretName: {{ quote $secret }} } }
        {{- if $host.ports.etcd }}
        - { name: etcd, persistentVolumeClaim: { claimName: etcd-{{ $fullName }}-0 } }
        {{- end }}
        {{- if $sidecars }}
        - { name: sidecar-commands, emptyDir: { medium: Memory } }
        - { name: sidecar-requests, emptyDir: { medium: Memory } }
        - { name: edge-tmp, emptyDir: {} }
        {{- end }}
        - { name: tmp, emptyDir: {} }
        # Parallel queries need more than a container's 64 MB.
        - { name: shm, emptyDir: { medium: Memory } }
        {{- range $.Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ quote $.Values.storage.size }} } }
        {{- with $.Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
{{- end }}
{{- if .Values.disruptionBudget }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "holdfast.selector" . | nindent 4 }}
spec:
  # Not maxUnavailable, which would not count a StatefulSet whose only pod is gone.
  minAvailable: {{ sub (len .Values.hosts) 1 }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "holdfast.selector" . | nindent 6 }}
{{- end }}

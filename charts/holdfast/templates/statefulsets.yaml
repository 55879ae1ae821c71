{{- if dig "limits" "cpu" "" (.Values.resources | default dict) }}
{{- fail "remove resources.limits.cpu: throttling delays lease renewals, and fences a healthy primary" }}
{{- end }}
{{- $handover := mul .Values.handoverSeconds (len .Values.hosts) }}
{{- range $name, $host := .Values.hosts }}
{{- $fullName := printf "%s-%s" $.Release.Name $name }}
{{- if gt (len $fullName) 52 }}
{{- fail (printf "%s is longer than the 52 characters that a StatefulSet's name may have: use a shorter release name" $fullName) }}
{{- end }}
{{- $zone := ternary (dict "topology.kubernetes.io/zone" $host.zone) dict (hasKey $host "zone") }}
{{- $annotations := deepCopy $.Values.podAnnotations }}
{{- /* Without an agent, an edge reads the topology only when it starts. */}}
{{- if not $host.ports.agent }}
{{- $_ := set $annotations "holdfast/topology" (sha256sum $.Values.topology) }}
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
  # Lets an upgrade replace a pod that never became ready.
  podManagementPolicy: Parallel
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
      containers:
        # One container: the fencer must see PostgreSQL's processes, and PostgreSQL must not outlive it.
        - name: holdfast
          {{- include "holdfast.container" $ | nindent 10 }}
          resources: {{ toJson $.Values.resources }}
          env:
            - { name: HOLDFAST_HOST, value: {{ quote $name }} }
            - { name: HOLDFAST_LISTEN, value: "{{ $host.address }}={{ ternary "::" "0.0.0.0" (contains ":" $host.address) }}" }
            - { name: HOLDFAST_PEER_NETWORKS, value: {{ join "," $.Values.peerNetworks | quote }} }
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
          # No liveness or startup probe: "holdfast server run" restarts what exits, and the lease replaces a primary that hangs.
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
            {{- range $.Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - name: config
          projected:
            sources:
              - configMap: { name: {{ $.Release.Name }} }
              {{- with $.Values.tokenSecret }}
              - secret: { name: {{ quote . }} }
              {{- end }}
        - { name: secrets, secret: { secretName: {{ include "holdfast.secretName" $ }} } }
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

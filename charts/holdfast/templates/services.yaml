{{- $clientPorts := dict }}
{{- range $name, $host := .Values.hosts }}
{{- $_ := merge $clientPorts $host.clientPorts }}
{{- $isIP := regexMatch "^[0-9.]+$|:" $host.address }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $.Release.Name }}-{{ $name }}
  labels: {{- include "holdfast.selector" $ | nindent 4 }}
  annotations: {{ merge dict ($host.serviceAnnotations | default dict) $.Values.service.annotations | toJson }}
spec:
  type: {{ $.Values.service.type }}
  {{- if eq $.Values.service.type "LoadBalancer" }}
  loadBalancerSourceRanges:
    {{- range $.Values.peerNetworks }}
    {{- if eq (contains ":" .) (contains ":" $host.address) }}
    - {{ quote . }}
    {{- end }}
    {{- end }}
  {{- if and $isIP $.Values.service.setLoadBalancerIP }}
  loadBalancerIP: {{ quote $host.address }}
  {{- end }}
  {{- else if $isIP }}
  clusterIP: {{ quote $host.address }}
  {{- end }}
  # The other hosts must reach a pod before it is ready, and while it switches over.
  publishNotReadyAddresses: true
  selector:
    {{- include "holdfast.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $.Release.Name }}-{{ $name }}-0
  ports:
    {{- range $portName, $port := merge dict $host.ports $host.clientPorts }}
    - { name: {{ $portName }}, port: {{ $port }}, protocol: TCP, appProtocol: tcp }
    {{- if and $.Values.service.udp (has $portName (list "agent" "dns")) }}
    - { name: {{ $portName }}-udp, port: {{ $port }}, protocol: UDP }
    {{- end }}
    {{- end }}
{{- end }}
{{- if $clientPorts }}
---
# For applications in this cluster: any edge that is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "holdfast.selector" . | nindent 4 }}
spec:
  {{- if eq (len .Values.hosts) 1 }}
  # The only edge keeps serving while another container of its pod restarts.
  publishNotReadyAddresses: true
  {{- end }}
  selector: {{- include "holdfast.selector" . | nindent 4 }}
  ports:
    {{- range $portName, $port := $clientPorts }}
    - { name: {{ $portName }}, port: {{ $port }}, targetPort: {{ $portName }} }
    {{- end }}
{{- end }}

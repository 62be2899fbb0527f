{{- /* The values under `service` apply only to the second Service. The first one gives the pods their DNS names, and must stay headless. */}}
{{- $service := .Values.service | default dict }}
{{- $type := include "yakt.serviceType" . }}
{{- if and (eq $type "NodePort") $service.loadBalancerSourceRanges }}
{{- fail "service.loadBalancerSourceRanges does not restrict a Service of type NodePort: remove it, and use networkPolicy or a firewall" }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "yakt.name" . }}-nodes
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "yakt.objectLabels" . | nindent 4 }}
    app.kubernetes.io/component: node
spec:
  clusterIP: None
  publishNotReadyAddresses: true # The nodes have to find one another to become ready.
  selector: {{- include "yakt.nodeLabels" . | nindent 4 }}
  ports:
    - {name: peer, port: 7101, targetPort: peer}
    - {name: line, port: 7201, targetPort: line}
    - {name: http, port: 7301, targetPort: http}
    - {name: kafka, port: 7401, targetPort: kafka}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "yakt.name" . | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "yakt.objectLabels" . | nindent 4 }}
  {{- with include "yakt.serviceAnnotations" . }}
  annotations: {{- trim . | nindent 4 }}
  {{- end }}
spec:
  {{- if ne $type "ClusterIP" }}
  type: {{ $type }}
  {{- with $service.externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  {{- end }}
  {{- range $key := list "loadBalancerClass" "loadBalancerIP" "loadBalancerSourceRanges" }}
  {{- if and (eq $type "LoadBalancer") (get $service $key) }}
  {{ $key }}: {{ get $service $key | toJson }}
  {{- end }}
  {{- end }}
  selector: {{- include "yakt.nodeLabels" . | nindent 4 }}
  ports:
    {{- range $name := list "line" "http" "kafka" }}
    - name: {{ $name }}
      port: {{ get (dict "line" 7201 "http" 7301 "kafka" 7401) $name }}
      targetPort: {{ $name }}
      {{- with and (ne $type "ClusterIP") (get ($service.nodePorts | default dict) $name) }}
      nodePort: {{ include "yakt.text" . }}
      {{- end }}
    {{- end }}

{{- if (.Values.networkPolicy).enabled }}
{{- $policy := .Values.networkPolicy }}
{{- /* A list of who is allowed must not look like a restriction while everybody is allowed. */}}
{{- range $list, $switch := dict "brokers" "allowExternal" "clients" "allowExternal" "monitoring" "allowExternal" "extraEgress" "allowExternalEgress" }}
{{- if and (get $policy $list) (include "yakt.policyAllows" (list $ $switch)) }}
{{- fail (printf "networkPolicy.%s restricts nothing while networkPolicy.%s is true: set %s to false, or remove the list" $list $switch $switch) }}
{{- end }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "yakt.name" . | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "yakt.objectLabels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "yakt.nodeLabels" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress: # Probes need no rule: Kubernetes always allows connections from a pod's own machine.
    - from:
        - podSelector:
            matchLabels: {{- include "yakt.nodeLabels" . | nindent 14 }}
      ports: {{ include "yakt.policyPorts" (list . "peer" "line" "http" "kafka") }}
    {{- if include "yakt.policyAllows" (list . "allowExternal") }}
    - ports: {{ include "yakt.policyPorts" (list . "line" "http" "kafka") }}
    {{- else }}
    - from:
        - podSelector:
            matchLabels:
              {{- include "yakt.labels" . | nindent 14 }}
              app.kubernetes.io/component: backup
      ports: {{ include "yakt.policyPorts" (list . "line") }}
    - from:
        - podSelector:
            matchLabels: { {{- include "yakt.name" . }}-client: "true"}
        {{- range $policy.clients }}
        - {{ toJson . }}
        {{- end }}
      ports: {{ include "yakt.policyPorts" (list . "line" "http" "kafka") }}
    {{- /* An empty list gets no rule, because Kubernetes reads an empty `from` as "from anywhere". */}}
    {{- range $list, $listener := dict "brokers" "kafka" "monitoring" "http" }}
    {{- with get $policy $list }}
    - from: {{ toJson . }}
      ports: {{ include "yakt.policyPorts" (list $ $listener) }}
    {{- end }}
    {{- end }}
    {{- end }}
    {{- range $policy.extraIngress }}
    - {{ toJson . }}
    {{- end }}
  egress: {{- include "yakt.egress" (list . "peer" "line" "http" "kafka") | nindent 4 }}
{{- if .Values.backup.schedule }}
---
# Lets the backup job reach the nodes even in a namespace that denies all traffic by default.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "yakt.name" . }}-backup
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "yakt.objectLabels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "yakt.labels" . | nindent 6 }}
      app.kubernetes.io/component: backup
  policyTypes: [Ingress, Egress]
  egress: {{- include "yakt.egress" (list . "line") | nindent 4 }}
{{- end }}
{{- end }}

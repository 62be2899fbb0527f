{{/*
Who can reach the nodes. After `helm upgrade --reuse-values` from an earlier chart, `service` and `networkPolicy` are missing or
incomplete, so these templates repeat the defaults of values.yaml.
*/}}

{{- define "yakt.serviceType" -}}
{{- (.Values.service).type | default "ClusterIP" -}}
{{- end -}}

{{/* A warning if the Service can be reached from outside Kubernetes without authentication or without TLS; otherwise nothing. */}}
{{- define "yakt.exposure" -}}
{{- if ne (include "yakt.serviceType" .) "ClusterIP" -}}
  {{- include "yakt.makeTables" . -}}
  {{- $plain := list -}}
  {{- range list "line" "http" "kafka" -}}
    {{- $isPlain := eq . "kafka" | and (hasSuffix "PLAINTEXT" ($.yaktTables.kafka.protocol | default "")) -}}
    {{- if or $isPlain (not (include "yakt.hasTls" (list $ .))) }}{{ $plain = append $plain . }}{{ end -}}
  {{- end -}}
  {{- $start := printf "service.type=%s exposes the nodes outside Kubernetes" (include "yakt.serviceType" .) -}}
  {{- if not (.yaktTables.access).required -}}
    {{ $start }} without authentication: anyone who reaches the Service can read and change all metadata, and delete topics. Set logins.secretName and tls.secretName, or use service.type=ClusterIP.
  {{- else if $plain -}}
    {{ $start }} without TLS on these ports: {{ join ", " $plain }}. Passwords and metadata can be read in transit. Set tls.secretName and leave TLS on for every listener, or use service.type=ClusterIP.
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* The warning is also an annotation, because `helm template` and Argo CD do not show the release notes. */}}
{{- define "yakt.serviceAnnotations" -}}
{{- include "yakt.pairs" (.Values.service).annotations -}}
{{- with include "yakt.exposure" . }}
yakt/warning: {{ quote . }}
{{- end -}}
{{- end -}}

{{/* "true" unless a switch of networkPolicy is false. Arguments: the root context, and the name of the switch. */}}
{{- define "yakt.policyAllows" -}}
{{- if ne (get (first .).Values.networkPolicy (last .) | toString) "false" }}true{{ end -}}
{{- end -}}

{{/*
The `ports` of a NetworkPolicy rule. Arguments: the root context, then the names of listeners. The numbers come from the
configuration file, because `settings` can move a listener to another port, even to a different one in each pod.
*/}}
{{- define "yakt.policyPorts" -}}
{{- $root := first . -}}
{{- include "yakt.makeTables" $root -}}
{{- $ports := list -}}
{{- range $name := rest . -}}
  {{- $port := (get $root.yaktTables $name).listen | splitList ":" | last -}}
  {{- range $index := until (max $root.Values.replicas 1 | int) -}}
    {{- $number := replace "${POD_INDEX}" (add $root.Values.firstId $index | toString) $port | atoi -}}
    {{- $ports = append $ports (dict "protocol" "TCP" "port" ($number | default $name)) -}}
  {{- end -}}
{{- end -}}
{{- uniq $ports | toJson -}}
{{- end -}}

{{/* The `egress` rules of a pod. Arguments: the root context, then the names of the listeners that the pod connects to. */}}
{{- define "yakt.egress" -}}
{{- $root := first . -}}
{{- if include "yakt.policyAllows" (list $root "allowExternalEgress") -}}
- {}
{{- else -}}
- to:
    - podSelector:
        matchLabels: {{- include "yakt.nodeLabels" $root | nindent 10 }}
  ports: {{ include "yakt.policyPorts" . }}
# DNS at any address, because a node-local cache is not a pod. OpenShift's DNS pods listen on 5353.
- ports: [{protocol: UDP, port: 53}, {protocol: TCP, port: 53}, {protocol: UDP, port: 5353}, {protocol: TCP, port: 5353}]
{{- range $root.Values.networkPolicy.extraEgress }}
- {{ toJson . }}
{{- end }}
{{- end -}}
{{- end -}}

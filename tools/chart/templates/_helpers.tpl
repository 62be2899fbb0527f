{{/* The name of the objects. It leaves room for the suffixes of a CronJob's jobs. */}}
{{- define "yakt.name" -}}
{{- $name := contains "yakt" .Release.Name | ternary .Release.Name (printf "%s-yakt" .Release.Name) -}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,44}$" $name) -}}
{{- fail (printf "%s cannot name a Service and its pods: choose a release name of at most 40 letters, digits and -, which begins with a letter" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/* The host name of the Service for clients, and the domain in which each pod has its name. */}}
{{- define "yakt.service" -}}
{{ include "yakt.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}
{{- define "yakt.domain" -}}
{{ include "yakt.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* With the last character A, Kafka can read it as a Uuid. */}}
{{- define "yakt.clusterId" -}}
{{- .Values.clusterId | default (printf "%.21sA" (printf "%s/%s" .Release.Namespace .Release.Name | sha256sum)) -}}
{{- end -}}

{{- define "yakt.labels" -}}
app.kubernetes.io/name: yakt
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "yakt.nodeLabels" -}}
{{ include "yakt.labels" . }}
app.kubernetes.io/component: node
{{- end -}}

{{/* "true" if a listener uses TLS. It takes the root and the name of the listener's table. */}}
{{- define "yakt.hasTls" -}}
{{- $root := first . -}}
{{- if and $root.Values.tls.secretName (dig (last .) "tls" true $root.Values.settings) }}true{{ end -}}
{{- end -}}

{{/* What the pods of nodes and of backups have in common. */}}
{{- define "yakt.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- end -}}

{{- define "yakt.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
resources: {{ toJson .Values.resources }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}

{{/* The tables of a node's file but [cluster]. They do not depend on `replicas`. */}}
{{- define "yakt.settings" -}}
{{- range $table := list "cluster" "node" -}}
  {{- if hasKey $.Values.settings $table -}}
    {{- fail (printf "settings.%s is written by the chart: remove it, and use replicas, clusterId and firstId" $table) -}}
  {{- end -}}
{{- end -}}
{{- $name := include "yakt.name" . -}}
{{- $tables := dict "node" (dict "id" "${POD_INDEX}" "data" "/var/lib/yakt/data") -}}
{{- range $table, $port := dict "peer" 7101 "line" 7201 "http" 7301 "kafka" 7401 -}}
  {{- $advertised := printf "%s-${POD_INDEX}.%s:%d" $name (include "yakt.domain" $) $port -}}
  {{- $_ := set $tables $table (dict "listen" (printf "[::]:%d" $port) "advertised" $advertised) -}}
{{- end -}}
{{- $short := printf "%s.%s" $name .Release.Namespace -}}
{{- $names := list $name $short (printf "%s.svc" $short) (include "yakt.service" .) -}}
{{- if .Values.tls.secretName -}}
  {{- $_ := set $tables "tls" (dict "certificate" "/etc/yakt/tls/tls.crt" "key" "/etc/yakt/tls/tls.key" "authorities" "/etc/yakt/tls/ca.crt") -}}
{{- end -}}
{{- if .Values.logins.secretName -}}
  {{- $_ := set $tables "access" (dict "required" true "first_user" .Values.logins.admin "first_password_file" "/etc/yakt/logins/password") -}}
  {{- $_ := set $tables.kafka "protocol" (include "yakt.hasTls" (list . "kafka") | empty | ternary "SASL_PLAINTEXT" "SASL_SSL") -}}
{{- end -}}
{{- range $table, $keys := .Values.settings -}}
  {{- $merged := get $tables $table | default dict -}}
  {{- range $key, $value := $keys -}}
    {{- $_ := set $merged $key $value -}}
  {{- end -}}
  {{- $_ := set $tables $table $merged -}}
{{- end -}}
{{- $_ := set $tables.http "names" (concat $names ($tables.http.names | default list)) -}}
{{- if .Values.logins.secretName -}}
  {{- $_ := set $tables.access "super_users" (prepend ($tables.access.super_users | default list) (printf "User:%s" .Values.logins.admin) | uniq) -}}
{{- end -}}
{{- range $table, $keys := $tables }}

[{{ $table }}]
{{- range $key, $value := $keys }}
{{ $key }} = {{ toJson $value }}
{{- end }}
{{- end }}
{{- end -}}

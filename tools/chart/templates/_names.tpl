{{/*
The name of a cluster determines its volume names, its selector and its cluster id, none of which can change while the cluster
exists. Chart 0.2.0 supported only the plain name, so a cluster with that name must keep the values that it had in 0.2.0.
*/}}

{{/* The name of the objects without an alias or an override. */}}
{{- define "yakt.plainName" -}}
{{- contains "yakt" .Release.Name | ternary .Release.Name (printf "%s-yakt" .Release.Name) -}}
{{- end -}}

{{- define "yakt.chartName" -}}
{{- .Values.nameOverride | default .Chart.Name | lower | replace "_" "-" -}}
{{- end -}}

{{/* The name of the objects. The length limit leaves room for the suffixes of a CronJob's jobs. */}}
{{- define "yakt.name" -}}
{{- if not (hasKey . "yaktName") -}}
  {{- $chart := include "yakt.chartName" . -}}
  {{- $name := .Values.fullnameOverride | default (contains $chart .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $chart)) -}}
  {{- if not (or .Values.fullnameOverride .Values.nameOverride (eq $chart "yakt")) -}}
    {{- /* Chart 0.2.0 ignored an alias. A cluster that it installed under one keeps the plain name. */ -}}
    {{- $plain := include "yakt.plainName" . -}}
    {{- $found := lookup "v1" "ConfigMap" .Release.Namespace $plain -}}
    {{- $isOfRelease := dig "metadata" "labels" "app.kubernetes.io/instance" "" $found | eq .Release.Name -}}
    {{- if and $isOfRelease (dig "metadata" "annotations" "yakt/chart" .Chart.Name $found | eq .Chart.Name) -}}
      {{- $name = $plain -}}
    {{- end -}}
  {{- end -}}
  {{- if not (regexMatch "^[a-z]([-a-z0-9]{0,43}[a-z0-9])?$" $name) -}}
    {{- fail (printf "%s is not a valid name for a Service and its pods: set fullnameOverride to at most 45 lowercase letters, digits and -, starting with a letter" $name) -}}
  {{- end -}}
  {{- $_ := set . "yaktName" $name -}}
{{- end -}}
{{- .yaktName -}}
{{- end -}}

{{/* A string that is unique to this YAKt cluster within the Kubernetes cluster. */}}
{{- define "yakt.path" -}}
{{ .Release.Namespace }}/{{ .Release.Name }}{{ if ne (include "yakt.name" .) (include "yakt.plainName" .) }}/{{ include "yakt.name" . }}{{ end }}
{{- end -}}

{{/* The default id ends in A, so that Kafka can parse it as a Uuid. */}}
{{- define "yakt.clusterId" -}}
{{- .Values.clusterId | default (printf "%.21sA" (include "yakt.path" . | sha256sum)) -}}
{{- end -}}

{{/* The host name of the Service for clients, and the domain in which each pod has its name. */}}
{{- define "yakt.service" -}}
{{ include "yakt.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}
{{- define "yakt.domain" -}}
{{ include "yakt.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* The labels that selectors use. Selectors are immutable; _labels.tpl adds the user's labels to everything else. */}}
{{- define "yakt.labels" -}}
app.kubernetes.io/name: {{ eq (include "yakt.name" .) (include "yakt.plainName" .) | ternary "yakt" (include "yakt.chartName" .) | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "yakt.nodeLabels" -}}
{{ include "yakt.labels" . }}
app.kubernetes.io/component: node
{{- end -}}

{{/* Refuses two copies of the chart in one release that have the same name or selector. .Release is the only state that the copies share. */}}
{{- define "yakt.claimNames" -}}
{{- range $mark := list (include "yakt.name" .) (include "yakt.labels" .) -}}
  {{- $key := printf "yakt %s" $mark -}}
  {{- $owner := get $.Release $key | default $.Template.BasePath -}}
  {{- if ne $owner $.Template.BasePath -}}
    {{- fail (printf "%s and %s would share their pods: give each its own nameOverride, and yakt to the one that chart 0.2.0 installed" (dir $owner) (dir $.Template.BasePath)) -}}
  {{- end -}}
  {{- $_ := set $.Release $key $owner -}}
{{- end -}}
{{- end -}}

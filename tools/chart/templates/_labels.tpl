{{/*
The user's labels. They go into the metadata of objects and pods, but never into a selector or a volumeClaimTemplate: those
fields are immutable, so Kubernetes would refuse every upgrade that changes a label.
*/}}

{{/* The lines of a map of labels, which must not replace a selector label. Arguments: the root context, and the key in .Values. */}}
{{- define "yakt.userLabels" -}}
{{- $place := last . -}}
{{- $labels := get (first .).Values $place | default dict -}}
{{- range $key := include "yakt.nodeLabels" (first .) | fromYaml | keys | sortAlpha -}}
  {{- if hasKey $labels $key -}}
    {{- fail (printf "%s has %s, by which the chart finds its pods: remove it" $place $key) -}}
  {{- end -}}
{{- end -}}
{{- include "yakt.pairs" $labels -}}
{{- end -}}

{{/* Merges a list of YAML maps so that no key appears twice. A later map overrides an earlier one. */}}
{{- define "yakt.merged" -}}
{{- $all := dict -}}
{{- range . }}{{ range $key, $value := fromYaml . }}{{ $_ := set $all $key $value }}{{ end }}{{ end -}}
{{- include "yakt.pairs" $all | trim -}}
{{- end -}}

{{/* The labels of every object: the chart's own, and commonLabels. */}}
{{- define "yakt.objectLabels" -}}
{{- include "yakt.labels" . -}}
{{- include "yakt.userLabels" (list . "commonLabels") -}}
{{- end -}}

{{/* The labels that a pod has in addition to its selector labels. */}}
{{- define "yakt.podLabels" -}}
{{- include "yakt.merged" (list (include "yakt.userLabels" (list . "commonLabels")) (include "yakt.userLabels" (list . "podLabels"))) -}}
{{- end -}}

{{- define "yakt.monitoringLabels" -}}
{{- include "yakt.merged" (list (include "yakt.objectLabels" .) (include "yakt.pairs" .Values.monitoring.labels)) -}}
{{- end -}}

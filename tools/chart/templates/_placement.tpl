{{/*
"true" if each node must have a machine of its own.

An existing cluster gets that rule only when its pods obey it already. Otherwise a rolling update could stop at a pod for
which no machine is free, or whose local volume is on the machine of another node. Once the rule applies, the ConfigMap
remembers it, because pods can be missing during a later upgrade. `helm template` sees no cluster, and takes it for new.
*/}}
{{- define "yakt.separatesMachines" -}}
{{- if and .Values.separateMachines (not (hasKey . "yaktSeparates")) -}}
  {{- $name := include "yakt.name" . -}}
  {{- $before := lookup "v1" "ConfigMap" .Release.Namespace $name -}}
  {{- $appliesAlready := dig "metadata" "annotations" "yakt/separate-machines" "" $before -}}
  {{- $hasVolumes := false -}}
  {{- $machines := list -}}
  {{- range $index := until (int .Values.replicas) -}}
    {{- $pod := printf "%s-%d" $name (add $index $.Values.firstId) -}}
    {{- $machines = lookup "v1" "Pod" $.Release.Namespace $pod | dig "spec" "nodeName" "" | append $machines -}}
    {{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (print "data-" $pod) }}{{ $hasVolumes = true }}{{ end -}}
  {{- end -}}
  {{- $isNew := not (or $before $hasVolumes) -}}
  {{- $areApart := and $machines (eq (compact $machines | uniq | len) (len $machines)) -}}
  {{- /* All templates must get the same answer, even if a pod is scheduled meanwhile. */ -}}
  {{- $_ := set . "yaktSeparates" (or $isNew $appliesAlready $areApart) -}}
{{- end -}}
{{- if .yaktSeparates }}true{{ end -}}
{{- end -}}

{{/* The user's affinity, together with the rule for separateMachines, as JSON. */}}
{{- define "yakt.affinity" -}}
{{- $affinity := .Values.affinity -}}
{{- if include "yakt.separatesMachines" . -}}
  {{- $key := "requiredDuringSchedulingIgnoredDuringExecution" -}}
  {{- $ownNodes := dict "matchLabels" (include "yakt.nodeLabels" . | fromYaml) -}}
  {{- $rule := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $ownNodes -}}
  {{- $affinity = $affinity | default dict | deepCopy -}}
  {{- $anti := $affinity.podAntiAffinity | default dict -}}
  {{- $_ := set $anti $key (append (get $anti $key | default list) $rule) -}}
  {{- $_ := set $affinity "podAntiAffinity" $anti -}}
{{- end -}}
{{- toJson $affinity -}}
{{- end -}}

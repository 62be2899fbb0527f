{{- $replicas := int .Values.replicas }}
{{- if and .Values.beginAlone (gt $replicas 1) }}
{{- fail "beginAlone is only for replicas=1: set it to false, and leave it so even if the cluster shrinks again" }}
{{- end }}
{{- if and .Release.IsInstall (eq $replicas 1) (kindIs "invalid" .Values.beginAlone) }}
{{- fail "replicas=1 needs a choice: beginAlone=true for a new cluster of one node, or beginAlone=false for a cluster that was larger" }}
{{- end }}
{{- /*
Nodes with empty volumes bootstrap a new cluster only when every voter in this file is running and empty. A node whose file
lists no other voter would bootstrap at once, although the data may still be on the volumes of pods that were removed by
scaling down. The file therefore lists at least two voters, so that the node waits for the second one. For the same reason, the
file lists a majority of the largest size that the cluster has ever had. That size is looked up in the existing ConfigMap,
which `helm install` and `helm upgrade` can do, but `helm template` cannot.
*/}}
{{- $before := lookup "v1" "ConfigMap" .Release.Namespace (include "yakt.name" .) }}
{{- $namedBefore := regexFindAll "(?m)^ *{ id = " (dig "data" "node.toml" "" $before) -1 | len }}
{{- $largest := dig "metadata" "annotations" "yakt/largest" $namedBefore $before | int | max $replicas }}
{{- $named := .Values.beginAlone | empty | ternary (max $replicas 2 (add1 (div $largest 2))) 1 }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "yakt.name" . | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "yakt.objectLabels" . | nindent 4 }}
  annotations:
    yakt/chart: {{ quote .Chart.Name }} # the chart's alias, if it has one
    yakt/largest: {{ quote $largest }}
    {{- if include "yakt.separatesMachines" . }}
    yakt/separate-machines: "true"
    {{- end }}
data:
  {{- /* A pod has no machine that could record that its node has had a log, so the chart writes those records. */}}
  {{- if include "yakt.forbidsBootstrap" . }}
  {{- range $index := until (int $largest) }}
  node-{{ add $index $.Values.firstId }}.cluster-id: {{ printf "%s\n" (include "yakt.clusterId" $) | quote }}
  {{- end }}
  {{- end }}
  node.toml: |
    [cluster]
    {{- $clusterId := include "yakt.clusterId" . }}
    {{- if regexMatch "^[A-Za-z0-9_-]{1,22}$" $clusterId }}
    id = "{{ $clusterId }}"
    {{- else }}
    id = { literal = {{ quote $clusterId }} }
    {{- end }}
    {{- with include "yakt.releaseVersion" . }}
    release_version = "{{ . }}"
    {{- end }}
    voters = [
    {{- range $index := until (int $named) }}
    {{- $id := add $index $.Values.firstId }}
      { id = {{ $id }}, address = "{{ include "yakt.name" $ }}-{{ $id }}.{{ include "yakt.domain" $ }}:7101" },
    {{- end }}
    ]
    {{- include "yakt.settings" . | indent 4 | trimPrefix "    " }}

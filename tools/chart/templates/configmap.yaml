{{- $replicas := int .Values.replicas }}
{{- if and .Values.beginAlone (gt $replicas 1) }}
{{- fail "beginAlone is only for replicas=1: set it to false, and leave it so even if the cluster shrinks again" }}
{{- end }}
{{- if and .Release.IsInstall (eq $replicas 1) (kindIs "invalid" .Values.beginAlone) }}
{{- fail "replicas=1 needs a choice: beginAlone=true for a new cluster of one node, or beginAlone=false for a cluster that was larger" }}
{{- end }}
{{- /*
Nodes with empty volumes begin a cluster only when all that this file names are there, and empty. A node whose file names
nobody else would do so at once, although the data may be on the volumes of pods that were scaled away. So it is told of
a second node, and waits for it. For the same reason, the file names most nodes of the largest size that the cluster has
had. Only helm can look that up, and `helm template` does not.
*/}}
{{- $before := lookup "v1" "ConfigMap" .Release.Namespace (include "yakt.name" .) }}
{{- $namedBefore := regexFindAll "{ id = " (dig "data" "node.toml" "" $before) -1 | len }}
{{- $largest := dig "metadata" "annotations" "yakt/largest" $namedBefore $before | int | max $replicas }}
{{- $named := .Values.beginAlone | empty | ternary (max $replicas 2 (add1 (div $largest 2))) 1 }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "yakt.name" . | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "yakt.labels" . | nindent 4 }}
  annotations:
    yakt/chart: {{ quote .Chart.Name }} # its alias, if it has one
    yakt/largest: {{ quote $largest }}
data:
  node.toml: |
    [cluster]
    id = "{{ include "yakt.clusterId" . }}"
    voters = [
    {{- range $index := until (int $named) }}
    {{- $id := add $index $.Values.firstId }}
      { id = {{ $id }}, address = "{{ include "yakt.name" $ }}-{{ $id }}.{{ include "yakt.domain" $ }}:7101" },
    {{- end }}
    ]
    {{- include "yakt.settings" . | indent 4 | trimPrefix "    " }}

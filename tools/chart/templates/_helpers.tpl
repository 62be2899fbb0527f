{{/* What the pods of nodes and of backups have in common. */}}

{{/* A value as text. Helm reads each number of a file as a float, which it would print as 6.048e+08. */}}
{{- define "yakt.text" -}}
{{- if and (kindIs "float64" .) (eq (floor .) .) }}{{ printf "%.0f" . }}{{ else if not (kindIs "invalid" .) }}{{ toString . }}{{ end -}}
{{- end -}}

{{/* The lines of labels or annotations. Kubernetes takes only texts there. */}}
{{- define "yakt.pairs" -}}
{{- range $key, $value := . }}
{{- if not (kindIs "invalid" $value) }}
{{ toJson $key }}: {{ include "yakt.text" $value | toJson }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "yakt.podLabels" -}}
{{- range $key := include "yakt.nodeLabels" . | fromYaml | keys -}}
  {{- if hasKey ($.Values.podLabels | default dict) $key -}}
    {{- fail (printf "podLabels has %s, by which the chart finds its pods: remove it" $key) -}}
  {{- end -}}
{{- end -}}
{{- include "yakt.pairs" .Values.podLabels -}}
{{- end -}}

{{- define "yakt.pod" -}}
{{- $secrets := list -}}
{{- range concat ((.Values.global).imagePullSecrets | default list) (.Values.image.pullSecrets | default list) -}}
  {{- $secrets = append $secrets (kindIs "string" . | ternary (dict "name" .) .) -}}
{{- end -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
imagePullSecrets: {{ uniq $secrets | toJson }}
nodeSelector: {{ include "yakt.pairs" .Values.nodeSelector | fromYaml | toJson }}
tolerations: {{ toJson .Values.tolerations }}
{{- end -}}

{{- define "yakt.image" -}}
{{- $image := .Values.image.repository -}}
{{- with (.Values.global).imageRegistry -}}
  {{- $image = printf "%s/%s" (trimSuffix "/" .) (regexReplaceAll "^([^/]*[.:][^/]*|localhost)/" $image "") -}}
{{- end -}}
{{- if kindIs "float64" .Values.image.tag -}}
  {{- fail "image.tag is a number, so its digits may have changed (1.10 is read as 1.1): write it in quotes" -}}
{{- end -}}
{{- $tag := include "yakt.text" .Values.image.tag -}}
{{- if .Values.image.digest -}}
  {{- $image = printf "%s@%s" $image .Values.image.digest -}}
{{- else if regexMatch "^@?sha256:" $tag -}}
  {{- $image = printf "%s@%s" $image (trimPrefix "@" $tag) -}}
{{- else if not (contains "@sha256:" $image) -}}
  {{- $image = printf "%s:%s" $image ($tag | default .Chart.Version) -}}
{{- end -}}
{{- $form := `^((\w[\w.-]*|\[[0-9a-fA-F:]+\])(:[0-9]+)?/)?[a-z0-9]+(([./]|__?|-+)[a-z0-9]+)*(:\w[\w.-]{0,127})?(@sha(256:[0-9a-f]{64}|512:[0-9a-f]{128}))?$` -}}
{{- if not (regexMatch $form $image) -}}
  {{- fail (printf "%q is not the name of an image: set image.repository to REGISTRY/NAME, and image.tag or image.digest (sha256: and 64 digits)" $image) -}}
{{- end -}}
{{- $image -}}
{{- end -}}

{{- define "yakt.container" -}}
image: {{ include "yakt.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
resources: {{ toJson .Values.resources }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}

{{/* Parts of the pod specification, most of which the nodes and the backup job share. */}}

{{/* A value as a string. Helm reads every number in a values file as a float, which it would print as 6.048e+08. */}}
{{- define "yakt.text" -}}
{{- if and (kindIs "float64" .) (eq (floor .) .) }}{{ printf "%.0f" . }}{{ else if not (kindIs "invalid" .) }}{{ toString . }}{{ end -}}
{{- end -}}

{{/* A map as YAML lines for labels or annotations, whose values must be strings. Null values are left out. */}}
{{- define "yakt.pairs" -}}
{{- range $key, $value := . }}
{{- if not (kindIs "invalid" $value) }}
{{ toJson $key }}: {{ include "yakt.text" $value | toJson }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The name of the pods' ServiceAccount, or nothing for the default account of the namespace. */}}
{{- define "yakt.serviceAccountName" -}}
{{- $account := .Values.serviceAccount | default dict -}}
{{- if $account.name }}{{ $account.name }}{{ else if $account.create }}{{ include "yakt.name" . }}{{ end -}}
{{- end -}}

{{/* "true" for allowBootstrap: false. After an upgrade with --reuse-values, the value can be missing. */}}
{{- define "yakt.forbidsBootstrap" -}}
{{- if eq (toString .Values.allowBootstrap) "false" }}true{{ end -}}
{{- end -}}

{{/* The entries of extraEnv. They follow the chart's own variables, so that a value can refer to $(POD_INDEX). */}}
{{- define "yakt.extraEnv" -}}
{{- $own := list "POD_INDEX" "YAKT_SERVER" -}}
{{- if include "yakt.hasTls" (list . "line") }}{{ $own = append $own "YAKT_CA" }}{{ end -}}
{{- if .Values.logins.secretName }}{{ $own = append $own "YAKT_USER" }}{{ end -}}
{{- if include "yakt.forbidsBootstrap" . }}{{ $own = append $own "YAKT_MACHINE_DIR" }}{{ end -}}
{{- $seen := list -}}
{{- range .Values.extraEnv -}}
  {{- if has .name $own -}}
    {{- fail (printf "extraEnv has %s, which the chart sets itself: remove it" .name) -}}
  {{- else if has .name $seen -}}
    {{- fail (printf "extraEnv has %s twice: remove one of them" .name) -}}
  {{- else if and .valueFrom (include "yakt.text" .value) -}}
    {{- fail (printf "%s in extraEnv has both value and valueFrom: remove one of them" .name) -}}
  {{- end -}}
  {{- $seen = append $seen .name }}
- {{ empty .valueFrom | ternary (dict "name" .name "value" (include "yakt.text" .value)) (pick . "name" "valueFrom") | toJson }}
{{- end -}}
{{- end -}}

{{- define "yakt.pod" -}}
{{- $secrets := list -}}
{{- range concat ((.Values.global).imagePullSecrets | default list) (.Values.image.pullSecrets | default list) -}}
  {{- $secrets = append $secrets (kindIs "string" . | ternary (dict "name" .) .) -}}
{{- end -}}
automountServiceAccountToken: {{ (.Values.serviceAccount).automount | default false }}
{{- with include "yakt.serviceAccountName" . }}
serviceAccountName: {{ quote . }}
{{- /*
The API server copies serviceAccountName to this deprecated field, and back. Unless helm manages both fields, an upgrade that
removes the account leaves its name here, and Kubernetes can then create no pod.
*/}}
serviceAccount: {{ quote . }}
{{- end }}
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
  {{- fail (printf "%q is not a valid image name: set image.repository to REGISTRY/NAME, and image.tag or image.digest (sha256: and 64 hexadecimal digits)" $image) -}}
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

{{- if (.Values.serviceAccount).create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "yakt.serviceAccountName" . | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "yakt.objectLabels" . | nindent 4 }}
  {{- with include "yakt.pairs" .Values.serviceAccount.annotations }}
  annotations: {{- trim . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: {{ .Values.serviceAccount.automount | default false }}
{{- else if (.Values.serviceAccount).annotations }}
{{- fail "serviceAccount.annotations needs serviceAccount.create=true: set that, or annotate your own ServiceAccount and remove them here" }}
{{- end }}

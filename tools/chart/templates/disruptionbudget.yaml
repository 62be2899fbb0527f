apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "yakt.name" . | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "yakt.objectLabels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "yakt.nodeLabels" . | nindent 6 }}

{{- /* A restore reads the backups through this pod. The nodes cannot mount their claim, which may allow only one machine. */}}
{{- if and .Values.maintenance .Values.backup.claimName }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "yakt.name" . }}-backups
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "yakt.objectLabels" . | nindent 4 }}
spec:
  strategy: {type: Recreate}
  selector:
    matchLabels:
      {{- include "yakt.labels" . | nindent 6 }}
      app.kubernetes.io/component: backup-files
  template:
    metadata:
      labels:
        {{- include "yakt.labels" . | nindent 8 }}
        app.kubernetes.io/component: backup-files
        {{- with include "yakt.podLabels" . }}{{ trim . | nindent 8 }}{{ end }}
    spec:
      {{- include "yakt.pod" . | nindent 6 }}
      containers:
        - name: files
          {{- include "yakt.container" . | nindent 10 }}
          command: [sh, -c, "trap 'exit 0' TERM; sleep infinity & wait"]
          volumeMounts:
            - {name: backups, mountPath: /backups, readOnly: true}
      volumes:
        - name: backups
          persistentVolumeClaim: {claimName: {{ quote .Values.backup.claimName }}}
{{- end }}

{{- if .Values.backup.schedule }}
{{- $hasTls := include "yakt.hasTls" (list . "line") }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "yakt.name" . }}-backup
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "yakt.objectLabels" . | nindent 4 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    {{- if .Values.commonLabels }}
    metadata:
      labels: {{- include "yakt.objectLabels" . | nindent 8 }}
    {{- end }}
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: 3600
      template:
        metadata:
          labels:
            {{- include "yakt.labels" . | nindent 12 }}
            app.kubernetes.io/component: backup
            {{- with include "yakt.podLabels" . }}{{ trim . | nindent 12 }}{{ end }}
        spec:
          {{- include "yakt.pod" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "yakt.container" . | nindent 14 }}
              command:
                - sh
                - -ec
                - | # Old files are only deleted once the new one is complete.
                  prefix=/backups/{{ .Release.Namespace }}.{{ include "yakt.name" . }}.
                  yakt snapshot save "$prefix$(date -u +%Y-%m-%dT%H%M%SZ).backup"
                  ls -r "$prefix"????-??-??T??????Z.backup | tail -n +{{ add1 .Values.backup.keep }} | xargs -r rm -v
              env:
                - {name: YAKT_SERVER, value: "{{ include "yakt.service" . }}:7201"}
                {{- if $hasTls }}
                - {name: YAKT_CA, value: /etc/yakt/tls/ca.crt}
                {{- end }}
                {{- if .Values.logins.secretName }}
                {{- $secret := required "with logins, backups need a user: set backup.secretName" .Values.backup.secretName }}
                - name: YAKT_USER
                  valueFrom:
                    secretKeyRef: {name: {{ quote $secret }}, key: username}
                - name: YAKT_PASSWORD
                  valueFrom:
                    secretKeyRef: {name: {{ quote $secret }}, key: password}
                {{- end }}
              volumeMounts:
                - {name: backups, mountPath: /backups}
                - {name: tmp, mountPath: /tmp}
                {{- if $hasTls }}
                - {name: tls, mountPath: /etc/yakt/tls, readOnly: true}
                {{- end }}
          volumes:
            - {name: tmp, emptyDir: {}}
            - name: backups
              persistentVolumeClaim:
                claimName: {{ required "backups need a volume: set backup.claimName" .Values.backup.claimName | quote }}
            {{- if $hasTls }}
            - name: tls # only the CA certificate, not the nodes' private key
              secret:
                secretName: {{ quote .Values.tls.secretName }}
                items: [{key: ca.crt, path: ca.crt}]
            {{- end }}
{{- end }}

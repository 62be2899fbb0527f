{{- if .Values.monitoring.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "yakt.name" . | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "yakt.monitoringLabels" . | nindent 4 }}
spec:
  selector: # the headless Service, which also lists the pods that are not ready
    matchLabels: {{- include "yakt.nodeLabels" . | nindent 6 }}
  endpoints:
    - port: http
      path: /metrics
      relabelings: # The alerts expect one job per cluster, with a name that starts with "yakt".
        - {action: replace, targetLabel: job, replacement: "yakt/{{ include "yakt.path" . }}"}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
      {{- if include "yakt.hasTls" (list . "http") }}
      scheme: https
      tlsConfig:
        serverName: {{ include "yakt.service" . }}
        ca:
          secret: {name: {{ quote .Values.tls.secretName }}, key: ca.crt}
      {{- end }}
      {{- if .Values.logins.secretName }}
      {{- $secret := required "with logins, the ServiceMonitor needs a user: set monitoring.secretName" .Values.monitoring.secretName }}
      basicAuth:
        username: {name: {{ quote $secret }}, key: username}
        password: {name: {{ quote $secret }}, key: password}
      {{- end }}
{{- end }}
{{- if .Values.monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "yakt.name" . | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "yakt.monitoringLabels" . | nindent 4 }}
spec: {{- .Files.Get "alerts.yml" | nindent 2 }}
    {{- /* Only the release knows that it should have a CronJob. */}}
    {{- if .Values.backup.schedule }}
    - name: yakt-release
      rules:
        - alert: YaktBackupMissing
          expr: absent(kube_cronjob_info{namespace="{{ .Release.Namespace }}", cronjob="{{ include "yakt.name" . }}-backup"})
          for: 1h
          labels: { severity: warning }
          annotations:
            summary: "{{ .Release.Namespace }}/{{ include "yakt.name" . }}-backup: Prometheus does not see this CronJob."
            description: >-
              If the CronJob was deleted, `helm upgrade` creates it again. Otherwise let Prometheus scrape kube-state-metrics,
              without which no alert notices a failed backup.
    {{- end }}
{{- end }}

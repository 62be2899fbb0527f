{{- include "yakt.claimNames" . }}
{{- $scheme := include "yakt.hasTls" (list . "http") | empty | ternary "HTTP" "HTTPS" }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "yakt.name" . | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "yakt.objectLabels" . | nindent 4 }}
    app.kubernetes.io/component: node
spec:
  replicas: {{ int .Values.replicas }}
  ordinals:
    start: {{ int .Values.firstId }}
  serviceName: {{ include "yakt.name" . }}-nodes
  podManagementPolicy: Parallel # No node is ready before the others have started.
  minReadySeconds: {{ int .Values.minReadySeconds }}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {{- include "yakt.nodeLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "yakt.nodeLabels" . | nindent 8 }}
        {{- with include "yakt.podLabels" . }}{{ trim . | nindent 8 }}{{ end }}
      annotations:
        # Changing a setting restarts the nodes. Changing `replicas` does not, except when a single-node cluster grows.
        checksum/settings: {{ list (include "yakt.settings" .) (include "yakt.clusterId" .) (empty .Values.beginAlone) | toJson | sha256sum | quote }}
        {{- with include "yakt.pairs" .Values.podAnnotations }}{{ trim . | nindent 8 }}{{ end }}
    spec:
      {{- include "yakt.pod" . | nindent 6 }}
      affinity: {{ include "yakt.affinity" . }}
      priorityClassName: {{ quote .Values.priorityClassName }}
      topologySpreadConstraints:
        {{- range $key, $otherwise := dict "topology.kubernetes.io/zone" .Values.unevenZones "kubernetes.io/hostname" "DoNotSchedule" }}
        - topologyKey: {{ $key }}
          maxSkew: 1
          whenUnsatisfiable: {{ $otherwise }}
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {{- include "yakt.nodeLabels" $ | nindent 14 }}
        {{- end }}
      containers:
        - name: yakt
          {{- include "yakt.container" . | nindent 10 }}
          {{- if .Values.maintenance }}
          command: [sh, -c, "trap 'exit 0' TERM; sleep infinity & wait"]
          {{- else }}
          command: [yakt, serve, /etc/yakt/config/node.toml]
          startupProbe: # A node answers once it has replayed its log.
            httpGet: {path: /livez, port: http, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: {{ div .Values.startupSeconds 2 }}
          livenessProbe: # /livez does not depend on other nodes, because a restart would not bring them back.
            httpGet: {path: /livez, port: http, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 12
          readinessProbe: # Rolling updates and evictions wait for this probe. /readyz would also pass on a node that is no longer a voter.
            httpGet: {path: /voterz, port: http, scheme: {{ $scheme }}}
            periodSeconds: 3
            timeoutSeconds: 5
            failureThreshold: 3
          {{- end }}
          ports:
            - {name: peer, containerPort: 7101}
            - {name: line, containerPort: 7201}
            - {name: http, containerPort: 7301}
            - {name: kafka, containerPort: 7401}
          env:
            - name: POD_INDEX
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            {{- if include "yakt.forbidsBootstrap" . }}
            - {name: YAKT_MACHINE_DIR, value: /etc/yakt/config}
            {{- end }}
            # The following YAKT_ variables are the defaults for `kubectl exec POD -- yakt …`.
            - name: YAKT_SERVER
              value: {{ include "yakt.name" . }}-$(POD_INDEX).{{ include "yakt.domain" . }}:7201
            {{- if include "yakt.hasTls" (list . "line") }}
            - {name: YAKT_CA, value: /etc/yakt/tls/ca.crt}
            {{- end }}
            {{- if .Values.logins.secretName }}
            - {name: YAKT_USER, value: {{ quote .Values.logins.admin }}}
            {{- end }}
            {{- with include "yakt.extraEnv" . }}{{ trim . | nindent 12 }}{{ end }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/yakt}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/yakt/config, readOnly: true}
            {{- if .Values.tls.secretName }}
            - {name: tls, mountPath: /etc/yakt/tls, readOnly: true}
            {{- end }}
            {{- if .Values.logins.secretName }}
            - {name: logins, mountPath: /etc/yakt/logins, readOnly: true}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: config, configMap: {name: {{ include "yakt.name" . | quote }}}}
        {{- with .Values.tls.secretName }}
        - name: tls
          secret: {secretName: {{ quote . }}, defaultMode: 288} # 0440: a node refuses a world-readable private key
        {{- end }}
        {{- with .Values.logins.secretName }}
        - name: logins # The password is only needed at the first start.
          secret: {secretName: {{ quote . }}, defaultMode: 288, optional: true}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: # This template is immutable, so commonLabels must never be added to it.
        name: data
        annotations:
          # This annotation makes Kubernetes refuse a change of firstId, which would replace all pods by ones with empty volumes.
          yakt/first-id: {{ int .Values.firstId | quote }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- if kindIs "string" .Values.volume.storageClassName }}
        storageClassName: {{ quote .Values.volume.storageClassName }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote .Values.volume.size }}

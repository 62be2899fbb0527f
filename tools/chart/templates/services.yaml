apiVersion: v1
kind: Service
metadata:
  name: {{ include "yakt.name" . }}-nodes
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "yakt.nodeLabels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # The nodes have to find one another to become ready.
  selector: {{- include "yakt.nodeLabels" . | nindent 4 }}
  ports:
    - {name: peer, port: 7101, targetPort: peer}
    - {name: line, port: 7201, targetPort: line}
    - {name: http, port: 7301, targetPort: http}
    - {name: kafka, port: 7401, targetPort: kafka}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "yakt.name" . | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "yakt.labels" . | nindent 4 }}
spec:
  selector: {{- include "yakt.nodeLabels" . | nindent 4 }}
  ports:
    - {name: line, port: 7201, targetPort: line}
    - {name: http, port: 7301, targetPort: http}
    - {name: kafka, port: 7401, targetPort: kafka}

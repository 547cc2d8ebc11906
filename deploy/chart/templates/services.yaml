apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-members
spec:
  clusterIP: None
  # A pod is ready only after it has found the others by their names.
  publishNotReadyAddresses: true
  selector: {{ include "lockstep.labels" . }}
  ports:
    - {name: lockstep, port: 7400}
    - {name: monitoring, port: 9400}
{{- if .Values.store.enabled }}
---
# The address for the store's clients. It leads only to pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
spec:
  selector: {{ include "lockstep.labels" . }}
  ports:
    - {name: redis, port: 6379}
    {{- if .Values.store.streams }}
    - {name: kafka, port: 9092}
    {{- end }}
{{- end }}

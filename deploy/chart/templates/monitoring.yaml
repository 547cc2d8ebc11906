{{- if .Values.monitoring.prometheus }}
{{- $secret := required "Prometheus needs a password. Set monitoring.secret." .Values.monitoring.secret }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{ toJson .Values.monitoring.labels }}
spec:
  # The alert rules expect the job "lockstep".
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{ include "lockstep.labels" . }}
  podMetricsEndpoints:
    - port: monitoring
      basicAuth:
        username: {name: {{ $secret }}, key: username}
        password: {name: {{ $secret }}, key: password}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name }}
  labels: {{ toJson .Values.monitoring.labels }}
spec:
  {{- .Files.Get "monitoring/alerts.yml" | nindent 2 }}
{{- end }}
{{- if .Values.monitoring.grafana }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-dashboard
  labels: {grafana_dashboard: "1"}
data:
  lockstep.json: {{ .Files.Get "monitoring/dashboard.json" | toJson }}
{{- end }}

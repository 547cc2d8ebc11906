{{- define "lockstep.labels" -}}
{app.kubernetes.io/name: lockstep, app.kubernetes.io/instance: {{ .Release.Name | quote }}}
{{- end }}

{{- define "lockstep.domain" -}}
{{ .Release.Name }}-members.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "lockstep.settings" -}}
{{- $domain := include "lockstep.domain" . }}
{{- $seeds := list }}
{{- if gt (int .Values.voters) (int .Values.replicas) }}
{{- fail (printf "voters is %v, and must not exceed replicas, which is %v. Lower voters." .Values.voters .Values.replicas) }}
{{- end }}
{{- range until (int .Values.voters) }}
{{- $seeds = append $seeds (printf "%s-%d.%s:7400" $.Release.Name . $domain) }}
{{- end }}
LOCKSTEP_CLUSTER: {{ .Release.Name | quote }}
LOCKSTEP_NAME: $(POD)
LOCKSTEP_EXPECTING: {{ .Values.replicas }}
LOCKSTEP_LISTEN: $(POD).{{ $domain }}:7400
LOCKSTEP_SEEDS: {{ join "," $seeds }}
LOCKSTEP_FABRIC: tcp
LOCKSTEP_SECURITY: tls:/run/keys
LOCKSTEP_KEY_FILE: /run/keys/cluster.key
LOCKSTEP_DATA_DIRECTORY: /var/lib/lockstep/data
LOCKSTEP_MONITORING: 0.0.0.0:9400
LOCKSTEP_LABELS: host=$(MACHINE)
LOCKSTEP_JOIN_TIMEOUT: 2m
LOCKSTEP_LEAVE_TIMEOUT: 20s
LOCKSTEP_FAILURE_TIMEOUT: 2s
{{- end }}

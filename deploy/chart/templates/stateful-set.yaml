{{- $image := required "Name the image with --set image=REGISTRY/NAME:TAG." .Values.image }}
{{- $labels := include "lockstep.labels" . }}
{{- if and .Values.store.arguments (not .Values.store.enabled) }}
{{- fail "store.arguments has no effect without the store. Leave it out." }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
spec:
  serviceName: {{ .Release.Name }}-members
  replicas: {{ .Values.replicas }}
  # The first view needs all pods. An upgrade still replaces one at a time.
  podManagementPolicy: Parallel
  # Longer than the DNS keeps an answer: the next pod to restart must find this one at its new address.
  minReadySeconds: 35
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
    spec:
      automountServiceAccountToken: false
      # A service with the name "lockstep" would add variables that look like misspelled settings.
      enableServiceLinks: false
      # Longer than LOCKSTEP_LEAVE_TIMEOUT.
      terminationGracePeriodSeconds: 30
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{ $labels }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ .Values.zoneSpread }}
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {{ $labels }}
      initContainers:
        # A node refuses keys that a group may read, as those of a mounted secret are. It gets private copies of its own.
        - name: keys
          image: {{ $image | quote }}
          command:
            - sh
            - -ec
            - |
              cd /run/secret
              install -m 400 cluster*.key authority.pem password /run/keys
              install -m 400 "nodes.$POD.pem" /run/keys/node.pem
              install -m 400 "nodes.$POD.key" /run/keys/node.key
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          resources: {{ toJson .Values.resources }}
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secret, mountPath: /run/secret}
            - {name: keys, mountPath: /run/keys}
      containers:
        - name: node
          image: {{ $image | quote }}
          {{- if .Values.store.enabled }}
          command: [tini, --, lockstep, store]
          args:
            - --bind=0.0.0.0
            - --password-file=/run/keys/password
            {{- if .Values.store.streams }}
            - --kafka-port=9092
            {{- end }}
            {{- range .Values.store.arguments }}
            - {{ quote . }}
            {{- end }}
          {{- end }}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: MACHINE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            {{- range $name, $value := mergeOverwrite (include "lockstep.settings" . | fromYaml) .Values.settings }}
            - {name: {{ $name }}, value: {{ quote $value }}}
            {{- end }}
            {{- with .Values.monitoring.secret }}
            - {name: LOCKSTEP_MONITORING_PASSWORD, valueFrom: {secretKeyRef: {name: {{ . }}, key: password}}}
            {{- end }}
          ports:
            - {name: lockstep, containerPort: 7400}
            - {name: monitoring, containerPort: 9400}
          startupProbe:
            httpGet: {path: /health/live, port: monitoring}
            periodSeconds: 2
            failureThreshold: 90
          livenessProbe:
            httpGet: {path: /health/live, port: monitoring}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /health/ready, port: monitoring}
            periodSeconds: 2
            timeoutSeconds: 2
          resources: {{ toJson .Values.resources }}
          securityContext: *restricted
          volumeMounts:
            - {name: data, mountPath: /var/lib/lockstep}
            - {name: keys, mountPath: /run/keys}
      volumes:
        - {name: secret, secret: {secretName: {{ .Values.secret | default .Release.Name }}}}
        - {name: keys, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.volume.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.volume.size }}}

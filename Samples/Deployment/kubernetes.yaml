apiVersion: v1
kind: Service
metadata:
  name: tickets
spec:
  clusterIP: None
  # A pod is ready only after it has found the others by their names.
  publishNotReadyAddresses: true
  selector: {app: tickets}
  ports:
    - {name: lockstep, port: 7400}
    - {name: monitoring, port: 9400}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tickets
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: tickets}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tickets
spec:
  serviceName: tickets
  replicas: 3
  # The first view needs all pods. An upgrade still replaces one at a time.
  podManagementPolicy: Parallel
  # Longer than the DNS keeps an answer: the next pod to restart must find this one at its new address.
  minReadySeconds: 35
  selector:
    matchLabels: {app: tickets}
  template:
    metadata:
      labels: {app: tickets}
    spec:
      automountServiceAccountToken: false
      # Longer than LOCKSTEP_LEAVE_TIMEOUT.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {app: tickets}
      initContainers:
        # A node refuses keys that a group may read, as those of a mounted secret are. It gets private copies of its own.
        - name: keys
          image: tickets:1
          command:
            - sh
            - -ec
            - |
              cd /run/secret
              install -m 400 cluster.key authority.pem /run/keys
              install -m 400 "$POD.pem" /run/keys/node.pem
              install -m 400 "$POD.key" /run/keys/node.key
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secret, mountPath: /run/secret}
            - {name: keys, mountPath: /run/keys}
      containers:
        - name: tickets
          image: tickets:1
          env:
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: MACHINE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: DOMAIN, value: tickets.$(NAMESPACE).svc.cluster.local}
            - {name: LOCKSTEP_CLUSTER, value: tickets}
            - {name: LOCKSTEP_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: LOCKSTEP_EXPECTING, value: "3"}
            - {name: LOCKSTEP_LISTEN, value: "$(LOCKSTEP_NAME).$(DOMAIN):7400"}
            - {name: LOCKSTEP_SEEDS, value: "tickets-0.$(DOMAIN):7400,tickets-1.$(DOMAIN):7400,tickets-2.$(DOMAIN):7400"}
            - {name: LOCKSTEP_FABRIC, value: tcp}
            - {name: LOCKSTEP_SECURITY, value: "tls:/run/keys"}
            - {name: LOCKSTEP_KEY_FILE, value: /run/keys/cluster.key}
            - {name: LOCKSTEP_DATA_DIRECTORY, value: /var/lib/tickets/data}
            - {name: LOCKSTEP_MONITORING, value: "0.0.0.0:9400"}
            - {name: LOCKSTEP_LABELS, value: host=$(MACHINE)}
            - {name: LOCKSTEP_JOIN_TIMEOUT, value: 2m}
            - {name: LOCKSTEP_LEAVE_TIMEOUT, value: 20s}
            - {name: LOCKSTEP_FAILURE_TIMEOUT, value: 2s}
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
          resources:
            # No limit of processor time: a throttled member delays the updates of all.
            requests: {cpu: "1", memory: 1Gi}
            limits: {memory: 1Gi}
          securityContext: *restricted
          volumeMounts:
            - {name: data, mountPath: /var/lib/tickets}
            - {name: keys, mountPath: /run/keys}
      volumes:
        - {name: secret, secret: {secretName: tickets}}
        - {name: keys, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}

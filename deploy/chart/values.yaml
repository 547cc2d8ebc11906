# The name of the release is that of the cluster, and the pods are NAME-0, NAME-1 and so on.

# The image, which must have `sh` and `install`.
image: ""
imagePullSecrets: []
# The secret with the folder `secret` of `lockstep setup`. By default it has the name of the release.
secret: ""
replicas: 3
# The number of pods that vote, counted from NAME-0. In a running cluster, admit or remove those pods before you change it.
voters: 3
# Further settings of the nodes, such as LOCKSTEP_RECOVERY_WINDOW. They override those of the chart.
settings: {}

store:
  # False runs the image's own entry point instead.
  enabled: true
  streams: true
  # Further arguments of `lockstep store`, such as --on-disk.
  arguments: []

volume:
  size: 10Gi
  storageClass: ""

# No limit of processor time: a throttled member delays the updates of all.
resources:
  requests: {cpu: "1", memory: 1Gi}
  limits: {memory: 1Gi}

# No two pods share a machine. With DoNotSchedule, a pod also waits instead of making the zones uneven.
zoneSpread: ScheduleAnyway
nodeSelector: {}
tolerations: []
clusterDomain: cluster.local

monitoring:
  # A secret with the keys `username` and `password`. Without it, other pods can read only the health checks.
  secret: ""
  # A PodMonitor and the alert rules, for the Prometheus Operator. This needs the secret.
  prometheus: false
  # The labels by which your Prometheus chooses these two objects.
  labels: {}
  # A ConfigMap with the dashboard, for Grafana's sidecar.
  grafana: false

# Alert rules for Prometheus. `lockstep doctor --cluster NAME` on the named host gives the next step.
groups:
  - name: lockstep
    rules:
      - alert: LockstepNodeDown
        expr: up{job="lockstep"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer."
          reason: A restart takes seconds. Change the job to the name that you use.
      - alert: LockstepNotReady
        expr: lockstep_ready == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} takes no calls. /health/ready says why."
          reason: Five minutes leave time to fetch a large state after a restart.
      - alert: LockstepMemberMissing
        expr: lockstep_members > 0 < lockstep_expected_members
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is in a view of {{ $value }} members."
          reason: Longer than a step of a rolling restart. The next failure may cost the majority.
      - alert: LockstepMemberExcluded
        expr: increase(lockstep_exclusions_total{reason=~"silent|slow"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has seen a member left out as {{ $labels.reason }}. Its log names the member."
          reason: The member may be back within seconds, so no other alert shows its bad disk or link. A planned stop does not count.
      - alert: LockstepNodeKeptOut
        expr: lockstep_kept_out == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is in quarantine, fails its probation, or does not reach a member. /health/ready says why."
          reason: A first quarantine takes ten seconds. After a minute the fault has lasted or has come back.
      - alert: LockstepSlowMemberStays
        expr: lockstep_slow_members > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A slow member delays {{ $labels.instance }}, and is not demoted."
          reason: A demotion takes seconds. If the cluster cannot spare the member, all callers stay slow until an operator acts.
      - alert: LockstepReplicasDiffer
        expr: lockstep_divergences_total > 0
        labels: {severity: critical}
        annotations:
          summary: "The replicas of {{ $labels.group }} differ."
          reason: Callers may have got different answers. A refill does not fix the code that caused the difference.
      - alert: LockstepViewsChangeOften
        expr: changes(lockstep_view[10m]) > 3
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Members keep leaving and joining. The page of {{ $labels.instance }} has the reasons."
          reason: A rolling restart changes views too, but not for half an hour.
      - alert: LockstepMemberDelaysOthers
        expr: avg_over_time(lockstep_member_delay_seconds[5m]) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} delays the updates of {{ $labels.instance }}."
          reason: A member acknowledges within a round trip. Between regions, use three round trips.
      - alert: LockstepSlowUpdates
        expr: histogram_quantile(0.99, sum by (instance, group, le) (rate(lockstep_update_duration_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Updates of {{ or $labels.group `the groups behind the first 100` }} are slow on {{ $labels.instance }}."
          reason: 100 ms is many times a round trip and a write to an SSD. Use your own goal if you have one.
      - alert: LockstepSlowDisk
        expr: histogram_quantile(0.5, sum by (instance, le) (rate(lockstep_log_write_duration_seconds_bucket[5m]))) > 0.02
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} delays all durable updates."
          reason: Even a rotating disk makes a write durable within 20 ms.
      - alert: LockstepThrottled
        expr: rate(lockstep_throttled_seconds_total[5m]) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A processor quota stops {{ $labels.instance }}."
          reason: All members wait for a stopped one, so one percent of the time decides the 99th percentile.
      - alert: LockstepNearLimit
        expr: lockstep_resource_used{resource!~"ring_bytes|transfer_chunks|kept_.*"} / lockstep_resource_limit > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.resource }} is nearly used up on {{ $labels.instance }}."
          reason: Five minutes exclude bursts. A ring or a transfer is full whenever its sender is fast, and a history once it is old enough, which is no fault.
      - alert: LockstepDiskFillsUp
        expr: >-
          predict_linear(lockstep_resource_used{resource="disk_reserve_bytes"}[1h], 4 * 3600)
          > predict_linear(lockstep_resource_limit{resource="disk_reserve_bytes"}[1h], 4 * 3600)
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} will refuse growth in four hours."
          reason: Growth is refused before a disk is full, and the disks of replicas fill together. Half an hour outlasts a snapshot.
      - alert: LockstepMirrorLags
        expr: lockstep_mirror_lag_seconds > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The mirror of {{ $labels.instance }} is {{ $value | humanizeDuration }} behind."
          reason: A forced promotion would lose that much. A healthy mirror is a fraction of a second behind, and two minutes outlast its restart.
      - alert: LockstepMirrorWitnessMissing
        expr: lockstep_mirror_witness_missing == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no lease from the witness of its mirror."
          reason: The cluster stops if it loses its mirror too, and a forced promotion needs the witness.
      - alert: LockstepClockStepped
        expr: abs(lockstep_clock_step_seconds) > 1
        labels: {severity: warning}
        annotations:
          summary: "The wall clock of {{ $labels.instance }} has stepped."
          reason: Timers follow the wall clock. A working time service corrects less than a second.
      - alert: LockstepCertificateExpires
        expr: lockstep_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} or its authority expires in {{ $value | humanizeDuration }}."
          reason: Open connections outlast the expiry, so it shows only when a member or a client cannot connect. Two weeks leave time to renew.

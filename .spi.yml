version: 1
builder:
  configs:
    - documentation_targets: [Lockstep, LockstepByzantine, LockstepCollections, LockstepCoordination, LockstepFiles, LockstepPipelines, LockstepStore, LockstepStreams, LockstepTesting, LockstepWorkflows]

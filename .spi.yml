version: 1
builder:
  configs:
    - documentation_targets: [Lockstep, LockstepCollections, LockstepCoordination, LockstepFiles, LockstepPipelines, LockstepStore, LockstepStreams, LockstepTesting]

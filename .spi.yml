version: 1
builder:
  configs:
    - documentation_targets: [Lockstep, LockstepCollections, LockstepCoordination, LockstepStore, LockstepStreams, LockstepTesting]

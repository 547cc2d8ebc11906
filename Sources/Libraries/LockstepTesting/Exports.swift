// The part that needs no shards is a module of its own, so that the demo and the tests of the core do not build the shards.
@_exported import LockstepCoreTesting

// `import Lockstep` gives a program all layers of the runtime, and the collections.
@_exported import LockstepCollections
@_exported import LockstepControlPlane
@_exported import LockstepEngine

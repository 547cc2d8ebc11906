// `import Lockstep` gives a program all layers of the runtime.
@_exported import LockstepControl
@_exported import LockstepEngine

// `ChildProcess` has a module of its own, because the command `lockstep` uses it too.
@_exported import LockstepProcesses

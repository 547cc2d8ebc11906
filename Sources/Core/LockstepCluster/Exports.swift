// Every file of this module uses the layers below it.
@_exported import LockstepThreads

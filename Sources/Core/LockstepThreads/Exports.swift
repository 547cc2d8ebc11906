// Every file of this module uses the layer below it.
@_exported import LockstepEncoding

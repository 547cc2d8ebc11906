// A program that declares a `distributed actor` needs the language's module as well.
@_exported import Distributed
// Every file of this module uses the layers below it.
@_exported import LockstepCluster

import Lockstep
import LockstepStreams

// The fields that several responses have.
extension ByteWriter {
    /// Writes the field `error_code`. Nil means success.
    mutating func errorCode(_ refusal: Refusal?) { int16((refusal?.code ?? ErrorCode.none).rawValue) }

    /// Writes the field `error_code` for the result of one partition.
    mutating func errorCode(of result: PartitionResult) {
        int16((result.error.map(ErrorCode.init) ?? ErrorCode.none).rawValue)
    }

    /// Writes the field `error_message`, which is null for success.
    mutating func errorMessage(_ refusal: Refusal?) { string(refusal?.message) }

    /// Writes the address of a broker, or the values that stand for no broker.
    mutating func broker(_ entry: BrokerList.Entry?) {
        int32(entry?.id ?? -1)  // node_id
        string(entry?.address.host ?? "")  // host
        int32(entry?.address.port ?? -1)  // port
    }

    /// Writes an array without elements.
    mutating func emptyArray() { int32(0) }

    /// Writes a field `authorized_operations`, with the value that says nothing about the client's rights.
    mutating func unknownAuthorizedOperations() { int32(Int(Int32.min)) }
}

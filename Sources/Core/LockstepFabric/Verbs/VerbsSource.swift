import CLockstep

/// The addresses and attributes of a port when a connection is made. Each connection reads them anew, because they change
/// while a node runs.
struct VerbsSource: Sendable {
    let choice: RDMAChoice
    let attributes: lockstep_verbs_port

    init(_ choice: RDMAChoice, on device: VerbsHandle) throws(FabricError) {
        var attributes = lockstep_verbs_port()
        let result = lockstep_verbs_query(device.pointer, UInt8(choice.port.number), &attributes)
        guard result == 0 else {
            throw .system(
                "The RDMA port \(choice.port.device):\(choice.port.number) cannot be queried", -result,
                mend: "Load the device's driver again, or use another port."
            )
        }
        self.choice = choice
        self.attributes = attributes
    }

    /// Returns true if the port still has this LID, and this address and partition key at the same indices.
    func isValid(on port: RDMAPort, lid: UInt16?) -> Bool {
        lid == attributes.lid && port.addresses.contains(choice.address) && port.partitions.contains(choice.partition)
    }
}

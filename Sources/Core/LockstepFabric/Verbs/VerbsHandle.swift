import CLockstep
import Glibc

/// An object of the RDMA library, freed with its last reference. It retains the objects that it was made from, so all
/// are freed in the right order even if setup fails half-way.
///
/// `@unchecked Sendable`: the library's objects may be used by several threads.
final class VerbsHandle: @unchecked Sendable {
    let pointer: OpaquePointer
    private let parts: [AnyObject]
    private let free: @Sendable (OpaquePointer) -> Void

    private init(_ pointer: OpaquePointer, of parts: [AnyObject], free: @escaping @Sendable (OpaquePointer) -> Void) {
        self.pointer = pointer
        self.parts = parts
        self.free = free
    }

    deinit { free(pointer) }

    /// - Parameters:
    ///   - what: The operation, as the error message names it.
    ///   - make: The call, which fills the pointer or returns an error.
    private static func made(
        _ what: String, mend: String, of parts: [AnyObject], free: @escaping @Sendable (OpaquePointer) -> Void,
        by make: (inout OpaquePointer?) -> Int32
    ) throws(FabricError) -> VerbsHandle {
        var pointer: OpaquePointer?
        let result = make(&pointer)
        guard result == 0, let pointer else { throw .system(what, -result, mend: mend) }
        return VerbsHandle(pointer, of: parts, free: free)
    }
}

extension VerbsHandle {
    /// An opened device.
    static func device(_ name: String) throws(FabricError) -> VerbsHandle {
        if let error = VerbsLibrary.loadError { throw error }
        return try made(
            "The RDMA device \(name) cannot be opened",
            mend:
                "Install rdma-core, and let this process read and write /dev/infiniband; `lockstep doctor` says more.",
            of: [], free: { lockstep_verbs_close($0) }, by: { lockstep_verbs_open(name, &$0) }
        )
    }

    /// A protection domain.
    static func domain(on device: VerbsHandle) throws(FabricError) -> VerbsHandle {
        try made(
            "The RDMA device cannot create a protection domain",
            mend: "Another program may have used up its resources.",
            of: [device], free: { lockstep_verbs_free_domain($0) },
            by: { lockstep_verbs_domain(device.pointer, &$0) }
        )
    }

    /// The use of registered memory. The device may read it in any case.
    enum Access {
        case reading
        /// Peers may write the memory, and the host sees their writes in the order in which they have reached the device.
        case orderedWrites
        /// Peers may write the memory, and only a completion says that a write is there. Some hosts reach their full rate only so.
        case unorderedWrites

        fileprivate var value: lockstep_verbs_access {
            switch self {
            case .reading: LOCKSTEP_VERBS_READING
            case .orderedWrites: LOCKSTEP_VERBS_ORDERED_WRITES
            case .unorderedWrites: LOCKSTEP_VERBS_UNORDERED_WRITES
            }
        }
    }

    /// Registered memory. `owner` keeps it mapped.
    static func memory(
        _ bytes: UnsafeMutableRawBufferPointer, of owner: AnyObject, in domain: VerbsHandle, for access: Access
    ) throws(FabricError) -> (handle: VerbsHandle, keys: lockstep_verbs_keys) {
        var keys = lockstep_verbs_keys()
        let handle = try made(
            "\(bytes.count) bytes of memory cannot be registered for RDMA",
            mend: "Raise the limit on locked memory (`ulimit -l unlimited`), or free memory.",
            of: [domain, owner], free: { lockstep_verbs_deregister($0) },
            by: {
                lockstep_verbs_register(domain.pointer, bytes.baseAddress, bytes.count, access.value, &$0, &keys)
            }
        )
        return (handle, keys)
    }

    /// Creates a completion channel, and returns it with its descriptor.
    static func channel(on device: VerbsHandle) throws(FabricError) -> (handle: VerbsHandle, descriptor: Int32) {
        var descriptor: Int32 = -1
        let handle = try made(
            "The RDMA device cannot create a completion channel",
            mend: "Raise the limit on open files of this process.",
            of: [device], free: { lockstep_verbs_free_channel($0) },
            by: { lockstep_verbs_channel(device.pointer, &$0, &descriptor) }
        )
        return (handle, descriptor)
    }

    /// Takes all announcements of a completion channel. Returns false if its device was removed, whose descriptor stays readable for ever.
    func takeAnnouncements() -> Bool {
        var result: Int32
        repeat { result = lockstep_verbs_take_announcement(pointer) } while result == 0 || result == -EINTR
        return result == -EAGAIN
    }

    /// A queue of completions, which is announced at the channel if there is one.
    static func completions(
        _ depth: Int, on device: VerbsHandle, announcedAt channel: VerbsHandle?
    ) throws(FabricError) -> VerbsHandle {
        try made(
            "The RDMA device cannot create a queue of \(depth) completions",
            mend: "Other programs may have used up its resources.",
            of: channel.map { [device, $0] } ?? [device], free: { lockstep_verbs_free_completions($0) },
            by: { lockstep_verbs_completions(device.pointer, UInt32(depth), channel?.pointer, &$0) }
        )
    }

    /// A queue pair whose requests end in `completions`. `request` holds the requested limits, and on return the
    /// granted ones.
    static func queuePair(
        _ request: inout lockstep_verbs_queue_pair, in domain: VerbsHandle, completions: VerbsHandle
    ) throws(FabricError) -> VerbsHandle {
        var given = request
        defer { request = given }
        return try made(
            "The RDMA device cannot create a queue pair of \(given.sends) writes",
            mend: "Other programs may have used up its resources.",
            of: [domain, completions],
            free: { lockstep_verbs_free_queue_pair($0) },
            by: {
                let result = lockstep_verbs_queue_pair(domain.pointer, completions.pointer, &given)
                $0 = given.queue_pair
                return result
            }
        )
    }
}

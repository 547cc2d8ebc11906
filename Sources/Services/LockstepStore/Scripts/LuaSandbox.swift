import CLockstepLua

/// Runs Lua scripts so that every replica gets the same result. This type holds the unsafe memory of the interpreter.
///
/// Each run begins with a copy of the interpreter's memory as it was just after the script was compiled. So nothing that an earlier
/// script has done, and no difference between the caches of two replicas, can change a result.
final class LuaSandbox {
    /// The work that a script asks of the store.
    enum Request {
        case command([ByteString], usesRESP3: Bool)
        case sha1(of: ByteString)
        /// A number below 2⁵³.
        case random
    }

    /// Answers a request in the Redis protocol, and says how many instructions the work counts as. An error stops the script.
    typealias Host = (Request) throws -> (reply: [UInt8], cost: Int)

    /// The error of a script that was stopped at one of its limits.
    struct LimitExceeded: Error {
        let limit: String
        var isOfMemory = false
    }

    // Replicas must agree on the limits, so they are no settings.
    /// The most instructions of one script: about two seconds, in which its shard runs nothing else.
    private static let instructionsMax = 200_000_000
    /// The most instructions while a library is loaded, and those that the registration of a function counts as.
    private static let loadInstructionsMax = 1_000_000
    private static let registrationCost = 200
    /// The most memory of one script.
    private static let bytesMax = 256 << 20
    /// The most memory that the sandbox keeps between two scripts.
    private static let cacheBytesMax = 16 << 20
    /// The size of the buffer for replies between two scripts. A larger reply gets a larger buffer for its script only.
    private static let usualReplyBytes = 4096
    /// The most bytes of a script's own error text that its client gets.
    private static let errorBytesMax = 1024

    /// The instructions that the last run has used.
    private(set) var instructionsUsed = 0
    private let lua: OpaquePointer
    /// The limits of the running script.
    private var allowedInstructions = LuaSandbox.instructionsMax
    private var allowedBytes = LuaSandbox.bytesMax
    private var emptyImage: [UInt8] = []
    private var images: [ByteString: [UInt8]] = [:]
    private var host: Host?
    private var lastReply = UnsafeMutableRawBufferPointer.allocate(byteCount: usualReplyBytes, alignment: 1)
    private var hostError: (any Error)?

    init() throws(StoreError) {
        guard let lua = lockstep_lua_create(Self.bytesMax) else { throw .noAddressSpace }
        self.lua = lua
        begin(with: PackageResources.script_lua)
        emptyImage = image
    }

    private func begin(with runner: [UInt8]) {
        do {
            _ = try call(with: PackageResources.prelude_lua + runner) { lockstep_lua_begin(lua, $0, &$1) }
        } catch {
            preconditionFailure("the prelude of the store's scripts must run: \(error)")
        }
    }

    deinit {
        lockstep_lua_destroy(lua)
        lastReply.deallocate()
    }

    private var image: [UInt8] { Array(UnsafeRawBufferPointer(lockstep_lua_image(lua))) }

    private func restore(_ image: [UInt8]) { image.withUnsafeBytes { lockstep_lua_restore(lua, lockstep_bytes($0)) } }

    /// Makes a script the one that ``run(on:bytesMax:instructionsMax:host:)`` runs.
    func load(_ source: @autoclosure () -> [UInt8], hash: ByteString) throws {
        if let image = images[hash] { return restore(image) }
        restore(emptyImage)
        do {
            _ = try call(with: source()) { lockstep_lua_compile(lua, $0, &$1) }
        } catch let error as CommandError {
            throw CommandError("Error compiling script (new function): \(error.text.dropFirst(4))")
        }
        keepImage(as: hash)
    }

    /// Makes a library of functions the one that ``run(on:bytesMax:instructionsMax:host:)`` calls.
    ///
    /// - Parameter register: Receives the name, the description and the flags of each function, unless the library is in the cache.
    func loadLibrary(
        _ source: @autoclosure () -> [UInt8], hash: ByteString, register: ([ByteString]) throws -> Void = { _ in }
    ) throws {
        if let image = images[hash] { return restore(image) }
        begin(with: PackageResources.library_lua)
        do {
            _ = try call(with: source()) { lockstep_lua_compile(lua, $0, &$1) }
        } catch let error as CommandError {
            throw CommandError("Error compiling function: \(error.text.dropFirst(4))")
        }
        let nothing = Array(":0\r\n".utf8)
        let problem = try run(on: nothing, bytesMax: Self.cacheBytesMax / 2, instructionsMax: Self.loadInstructionsMax)
        { request in
            if case .command(let words, _) = request { try register(words) }
            return (nothing, Self.registrationCost)
        }
        guard problem.isEmpty else {
            throw CommandError(
                "Error registering functions: \(String(decoding: problem.prefix(Self.errorBytesMax), as: UTF8.self))")
        }
        keepImage(as: hash)
    }

    private func keepImage(as hash: ByteString) {
        if images.values.reduce(0, { $0 + $1.count }) > Self.cacheBytesMax { images = [:] }
        images[hash] = image
    }

    /// Runs the loaded script, and returns its reply.
    ///
    /// - Parameters:
    ///   - input: The value that the prelude passes to the script, in the Redis protocol.
    ///   - bytesMax: A lower limit to the memory than the usual one.
    /// - Throws: ``LimitExceeded``, or the error of `host`.
    func run(on input: [UInt8], bytesMax: Int? = nil, instructionsMax: Int = instructionsMax, host: Host) throws
        -> [UInt8]
    {
        allowedBytes = min(bytesMax ?? .max, Self.bytesMax)
        allowedInstructions = instructionsMax
        lockstep_lua_lower_limit(lua, UInt32(allowedBytes))
        defer { allowedBytes = Self.bytesMax }
        let callbacks = lockstep_lua_host(context: Unmanaged.passUnretained(self).toOpaque()) {
            context, kind, words, count, reply in
            guard let context, let reply else { return -1 }
            let words = UnsafeBufferPointer(start: words, count: count).map {
                ByteString(copying: UnsafeRawBufferPointer($0))
            }
            return Unmanaged<LuaSandbox>.fromOpaque(context).takeUnretainedValue().answer(kind, words, &reply.pointee)
        }
        return try withoutActuallyEscaping(host) { host in
            self.host = host
            defer {
                self.host = nil
                instructionsUsed = instructionsMax - Int(lockstep_lua_instructions_left(lua))
                // A script that has used much memory must not keep it from the keys.
                if lockstep_lua_image(lua).count > Self.cacheBytesMax { restore(emptyImage) }
                if lastReply.count > Self.usualReplyBytes { resizeReply(to: Self.usualReplyBytes) }
            }
            return try call(with: input) { lockstep_lua_run(lua, $0, Int64(instructionsMax), callbacks, &$1) }
        }
    }

    private func answer(_ kind: Int32, _ words: [ByteString], _ reply: inout lockstep_bytes) -> Int64 {
        // The numbers are those that `prelude.lua` passes.
        let request: Request =
            switch kind {
            case 0: .sha1(of: words.first ?? "")
            case 1: .random
            case 3: .command(words, usesRESP3: true)
            default: .command(words, usesRESP3: false)
            }
        do {
            guard let (bytes, cost) = try host?(request) else { return -1 }
            if bytes.count > lastReply.count { resizeReply(to: bytes.count) }
            bytes.withUnsafeBytes { lastReply.copyMemory(from: $0) }
            reply = lockstep_bytes(start: lastReply.baseAddress, count: bytes.count)
            return Int64(cost)
        } catch {
            hostError = error
            return -1
        }
    }

    private func resizeReply(to count: Int) {
        lastReply.deallocate()
        lastReply = .allocate(byteCount: count, alignment: 1)
    }

    private func call(with input: [UInt8], _ function: (lockstep_bytes, inout lockstep_bytes) -> lockstep_lua_result)
        throws -> [UInt8]
    {
        try input.withUnsafeBytes { input in
            var output = lockstep_bytes()
            switch function(lockstep_bytes(input), &output) {
            case LOCKSTEP_LUA_OK: return Array(UnsafeRawBufferPointer(output))
            case LOCKSTEP_LUA_ERROR:
                throw CommandError(
                    String(decoding: UnsafeRawBufferPointer(output).prefix(Self.errorBytesMax), as: UTF8.self))
            case LOCKSTEP_LUA_OUT_OF_MEMORY:
                throw LimitExceeded(limit: "\(allowedBytes >> 20) MiB of memory", isOfMemory: true)
            default: throw hostError.take() ?? LimitExceeded(limit: "\(allowedInstructions) instructions")
            }
        }
    }
}

extension lockstep_bytes {
    fileprivate init(_ bytes: UnsafeRawBufferPointer) { self.init(start: bytes.baseAddress, count: bytes.count) }
}

extension UnsafeRawBufferPointer {
    fileprivate init(_ bytes: lockstep_bytes) { self.init(start: bytes.start, count: bytes.count) }
}

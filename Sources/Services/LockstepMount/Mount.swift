import CLockstepFuse
import Glibc
import Lockstep
import LockstepFiles
import LockstepProcesses
import Logging
import Synchronization

/// Shows a replicated file system in a directory. It keeps no file data: the tree answers each request of the kernel.
package final class Mount: Sendable {
    /// A process that may hold record locks, and the open file through which it has asked for one.
    private struct Locker: Hashable {
        let owner: UInt64
        let handle: UInt64
    }

    /// A file that is open for reading only.
    private struct Reader {
        /// The attributes at the time when the file was opened.
        let file: FileAttributes
        let user: UInt32
        let isCached: Bool
        /// The owners that may hold a lock through the handle.
        var lockOwners: Set<UInt64> = []
        /// The ``TreeConnection/generation`` in which the handle was opened last.
        var generation: Int
    }

    /// The formats of models and arrays that programs map into memory.
    package static let usualCachedNames = ["*.safetensors", "*.gguf", "*.onnx", "*.pt", "*.pth", "*.npy", "*.arrow"]

    /// The time between two checks of the cached files that are open.
    private static let mappingCheckInterval = Duration.seconds(1)
    /// The time between two searches for killed processes, which is the longest that such a process waits for its end.
    private static let killCheckInterval = Duration.milliseconds(250)
    /// The time for which an unmount waits for open requests. It is short, because a request that waits for a lock uses all of it.
    private static let unmountTimeout = Duration.seconds(2)
    /// The time between two queries that keep the past loaded. A member drops the past after a second without queries.
    private static let pastQueryInterval = Duration.milliseconds(400)
    /// The least time between two logged errors, because an outage fails every request.
    private static let reportInterval = Duration.seconds(1)
    /// The pause before a call that must not be lost is repeated.
    private static let retryPause = Duration.milliseconds(250)
    /// The pauses between two queries for a busy lock or file. They double, and the longest pause is the most that a free lock stays unused.
    private static let lockPauses = Duration.milliseconds(1) ... .milliseconds(32)
    /// The time for which a writer waits for cached readers, or such a reader for writers. The kernel
    /// reports the closing of a file only after `close` has returned.
    private static let busyTimeout = Duration.seconds(1)

    /// The most bytes of one `copy_file_range`, as of one read or write of the kernel. A program repeats the call for the rest.
    private static let copiedBytesMax = 1 << 20
    /// The size of the shortest `fuse_dirent`: 24 bytes, and a name that is padded to eight.
    private static let direntBytesMin = 32

    private let client: Client
    private let tree: TreeConnection
    private let requests = OpenRequests()
    private let pages: PageCache
    /// The readers by their handles.
    private let readers = Mutex<[UInt64: Reader]>([:])
    /// True if the mount shows the files as they were at an earlier time.
    private let isPast: Bool
    private let logger: Logger
    /// The handles of this mount count up from a random number, so that they differ from those of other mounts.
    private let firstHandle = UInt64.random(in: .min ... .max)
    private let handleCount = Atomic<UInt64>(0)
    /// The lockers of each file. Closing a descriptor costs an update only for them.
    private let lockers = Mutex<[UInt64: Set<Locker>]>([:])
    /// The time at which the last error was logged.
    private let lastReport = Mutex<ContinuousClock.Instant?>(nil)

    /// Opens the files of a cluster, at present or as they were at a time.
    package init(_ client: Client, files name: String, at time: Timestamp?, cachedNames: [String], logger: Logger)
        async throws
    {
        pages = PageCache(patterns: cachedNames)
        self.client = client
        self.isPast = time != nil
        self.logger = logger
        tree = try await TreeConnection(client, files: name, at: time, logger: logger)
        _ = try await tree.call { try await $0.usage() }
    }

    /// Mounts a directory, calls `whenMounted`, and serves until the directory is unmounted or the process gets a signal to end.
    package func run(at directory: String, allowsOthers: Bool, whenMounted: () -> Void) async throws(MountError) {
        try Self.prepare(directory)
        var options = ["noatime", "subtype=lockstep", "fsname=\(client.configuration.cluster)"]
        // The kernel's checks cost a request for each directory of a path. A mount that only root can use needs none.
        if allowsOthers || geteuid() != 0 { options.append("default_permissions") }
        if allowsOthers { options.append("allow_other") }
        if isPast { options.append("ro") }
        let session = try FuseSession(at: directory, options: options, isImmutable: isPast) { operation, request in
            // The call leaves on this thread, so that the updates of the mount keep the order of the kernel's requests.
            let session = request.session
            let number = self.requests.add(request)
            Task.immediate { await self.serve(operation, number, in: session) }
        }
        whenMounted()
        let reader = Task { try await isPast ? keepPastLoaded() : checkMappings(in: session) }
        let watchdog = Task {
            while true {
                try await Task.sleep(for: Self.killCheckInterval)
                requests.releaseKilledProcesses()
            }
        }
        await session.run()
        await finishRequests()
        reader.cancel()
        watchdog.cancel()
        session.unmount()
    }

    /// Waits for the answers to the requests that have begun. Otherwise a write could take effect although its caller gets an error.
    private func finishRequests() async {
        let deadline = ContinuousClock.now + Self.unmountTimeout
        while !requests.isEmpty, ContinuousClock.now < deadline, !Task.isCancelled {
            // A sleep fails only if the task is cancelled, which ends the loop.
            try? await Task.sleep(for: .milliseconds(5))
        }
    }

    /// Checks the directory, and removes a mount whose process has died.
    private static func prepare(_ directory: String) throws(MountError) {
        var status = stat()
        var usage = statvfs()
        // The kernel may have cached the attributes, but it asks for the usage each time.
        if statvfs(directory, &usage) != 0, errno == ENOTCONN {
            let command = geteuid() == 0 ? ["umount", "--lazy"] : ["fusermount3", "-uz"]
            // If the dead mount stays, one of the checks below throws.
            _ = try? ChildProcess("/usr/bin/env", command + ["--", directory]).waitForExit()
        }
        guard stat(directory, &status) == 0 else {
            throw MountError(
                description:
                    "\"\(directory)\" cannot be used: \(String(cString: strerror(errno))). Name an existing directory.")
        }
        guard status.st_mode & S_IFMT == S_IFDIR else {
            throw MountError(description: "\"\(directory)\" is a file. Name a directory.")
        }
        guard !FuseSession.isMounted(at: directory) else {
            throw MountError(
                description: "\"\(directory)\" is mounted already. End that mount first, or name another directory.")
        }
    }

    /// Queries the past until the task is cancelled, so that the member does not drop that state and have to load it again.
    private func keepPastLoaded() async throws {
        while true {
            try await Task.sleep(for: Self.pastQueryInterval)
            // After a failure, the next read only has to load the state again.
            _ = try? await tree.call { try await $0.usage() }
        }
    }

    // MARK: - Requests

    private nonisolated(nonsending) func serve(_ operation: FuseOperation, _ request: UInt64, in session: FuseSession)
        async
    {
        let answer: FuseAnswer
        do {
            answer = try await retryingWhileBusy { try await self.answer(operation, request, in: session) }
        } catch let error as FileError {
            answer = .status(error.code.errorNumber)
        } catch {
            report(error)
            let isOutOfMemory = (error as? LockstepError)?.code == .overloaded
            answer = .status(isOutOfMemory ? ENOSPC : EIO)
        }
        let hasArrived = requests.send(answer, to: request)
        guard !hasArrived else { return }
        // The kernel has not got the handle, so it will never release that handle.
        switch answer {
        case .opened(let handle, _), .created(_, let handle): await close(handle)
        default: break
        }
    }

    private nonisolated(nonsending) func retryingWhileBusy<Value>(
        _ body: nonisolated(nonsending) () async throws -> Value
    ) async throws -> Value {
        var waited = Duration.zero
        var pause = Self.lockPauses.lowerBound
        while true {
            do {
                return try await body()
            } catch let error as FileError where error.code == .busy && waited < Self.busyTimeout {
                try await Task.sleep(for: pause)
                waited += pause
                pause = min(pause * 2, Self.lockPauses.upperBound)
            }
        }
    }

    private nonisolated(nonsending) func answer(_ operation: FuseOperation, _ request: UInt64, in session: FuseSession)
        async throws
        -> FuseAnswer
    {
        switch operation {
        case .lookUp(let location):
            guard let attributes = try await tree.attributes(at: location) else { return .status(ENOENT) }
            pages.note(attributes, named: location.path)
            return .entry(attributes)
        case .attributes(let file, let handle):
            let asked = Timestamp.present
            guard let attributes = try await tree.attributes(at: Location(file)) else { return .status(ESTALE) }
            if let handle, let reader = readers.withLock({ $0[handle] }), reader.isCached {
                // The kernel may ignore a new size in this answer, and would then cut the read short, or fill it up with zeros.
                guard attributes.size == reader.file.size else { return .status(ESTALE) }
                await pages.validate(attributes, asked: asked, in: session)
            }
            return .attributes(attributes)
        case .mayExecute(let file):
            guard let attributes = try await tree.attributes(at: Location(file)) else { return .status(ESTALE) }
            // Root may enter every directory, and may execute a file that anybody may execute.
            let isExecutable = attributes.permissions & (S_IXUSR | S_IXGRP | S_IXOTH) != 0
            return .status(attributes.kind == .directory || isExecutable ? 0 : EACCES)
        case .setAttributes(let change, let file, let handle):
            let attributes = try await tree.call {
                try await $0.setAttributes(change, at: Location(file), follows: false, handle: handle)
            }
            return .attributes(attributes)
        case .readLink(let file): return .target(try await tree.call { try await $0.target(ofLink: Location(file)) })
        case .create(let location, let new, let content):
            return .entry(try await tree.call { try await $0.create(location, new, content: content) })
        case .link(let file, let location):
            return .entry(try await tree.call { try await $0.link(Location(file), as: location) })
        case .remove(let location, let isDirectory):
            try await tree.call { try await $0.remove(location, isDirectory: isDirectory) }
        case .move(let source, let destination, let rule):
            try await tree.call { try await $0.move(source, to: destination, rule) }
        case .list(let file, let position, let bytesMax):
            let count = max(1, bytesMax / Self.direntBytesMin)
            let entries = try await tree.call { try await $0.list(Location(file), after: position, count: count) }
            return .entries(entries, bytesMax: bytesMax)
        case .usage: return .usage(try await tree.call { try await $0.usage() })
        case .open where isPast: return .opened(handle: 0, isCached: true)
        case .open(let file, let user, truncates: false, isReadOnly: true):
            let asked = Timestamp.present
            let generation = tree.generation
            let ((attributes, isCached), handle) = try await open { tree, handle in
                try await openForReading(file, as: handle, for: user, wantsCache: pages.contains(file), in: tree)
            }
            readers.withLock {
                $0[handle] = Reader(file: attributes, user: user, isCached: isCached, generation: generation)
            }
            if isCached { await pages.validate(attributes, asked: asked, in: session) }
            return .opened(handle: handle, isCached: isCached)
        case .open(let file, let user, let truncates, _):
            let (_, handle) = try await open { tree, handle in
                try await tree.open(Location(file), as: handle, for: user, truncates: truncates)
            }
            return .opened(handle: handle, isCached: false)
        case .createAndOpen(let location, let new, let isExclusive, let truncates):
            let (attributes, handle) = try await open { tree, handle in
                try await tree.createAndOpen(location, new, as: handle, isExclusive: isExclusive, truncates: truncates)
            }
            return .created(attributes, handle: handle)
        case .read(let file, let handle, let offset, let count):
            return .bytes(try await read(file, through: handle, from: offset, count: count))
        case .write(let bytes, let file, let handle, let offset):
            _ = try await tree.call { try await $0.write(bytes, to: Location(file), at: offset, handle: handle) }
            return .written(bytes.count)
        case .copy(let source, let destination, let count):
            let bytes = try await read(
                source.file, through: source.handle, from: source.offset, count: min(count, Self.copiedBytesMax))
            _ = try await tree.call {
                try await $0.write(
                    Blob(bytes), to: Location(destination.file), at: destination.offset, handle: destination.handle)
            }
            return .written(bytes.count)
        case .seek(let file, let offset, let findsData):
            let found =
                findsData
                ? try await tree.call { try await $0.firstData(in: Location(file), from: offset) }
                : try await firstHole(in: file, from: offset)
            return found.map(FuseAnswer.offset) ?? .status(ENXIO)
        case .flush(let file, let handle, let owner):
            // Closing any descriptor of a file releases all record locks that the process has on that file.
            guard forgetLockers(of: file, where: { $0.owner == owner }) else { break }
            _ = try await callUntilAnswered { try await $0.lock(FileLock(handle: handle, owner: owner, .unlocked)) }
        case .release(let file, let handle):
            _ = forgetLockers(of: file) { $0.handle == handle }
            // The kernel holds back further releases while twelve are unanswered.
            Task.immediate { await self.close(handle) }
        // Nothing can change the past, so each lock on it is granted.
        case .lock where isPast: break
        case .testLock where isPast: return .conflict(nil)
        case .lock(let lock, let file, let waits):
            readers.withLock { readers in
                readers[lock.handle]?.lockOwners.insert(lock.owner)
                let releasesAll = lock.mode == .unlocked && lock.first == 0 && lock.last == .max
                if releasesAll { readers[lock.handle]?.lockOwners.remove(lock.owner) }
            }
            return .status(try await take(lock, on: file, waits: waits, request))
        case .testLock(let lock):
            return .conflict(try await tree.call { try await $0.conflict(with: lock) }.map(hidingOtherHosts))
        }
        return .status(0)
    }

    /// Logs why a call has failed, at most once a second.
    private func report(_ error: any Error) {
        let isDue = lastReport.withLock { last in
            if let last, .now < last + Self.reportInterval { return false }
            last = .now
            return true
        }
        if isDue { logger.error("A file operation has failed: \(error)") }
    }

    // MARK: - Open files

    /// Opens a file with a new handle. If the outcome is unknown, the handle is closed, because the file may be open.
    private nonisolated(nonsending) func open<Value>(
        _ body: nonisolated(nonsending) (FileTree.Handle, UInt64) async throws -> Value
    ) async throws -> (Value, handle: UInt64) {
        let handle = firstHandle &+ handleCount.add(1, ordering: .relaxed).oldValue
        do {
            return (try await tree.call { try await body($0, handle) }, handle)
        } catch let error as LockstepError where error.code == .outcomeUnknown {
            Task { await close(handle) }
            throw error
        }
    }

    private nonisolated(nonsending) func close(_ handle: UInt64) async {
        readers.withLock { $0[handle] = nil }
        // `callUntilAnswered` outlasts the failures of the cluster. Each write was answered by itself, so closing loses no data.
        if !isPast { try? await callUntilAnswered { try await $0.close(handle) } }
    }

    /// Makes a call that can be repeated, however long the cluster is out of reach. Otherwise a lock could stay without a holder.
    private nonisolated(nonsending) func callUntilAnswered<Value>(
        while isWanted: () -> Bool = { true }, _ body: nonisolated(nonsending) (FileTree.Handle) async throws -> Value
    ) async throws -> Value {
        while true {
            do {
                return try await tree.call(body)
            } catch let error as LockstepError {
                report(error)
                if isWanted() { try await Task.sleep(for: Self.retryPause) }
                guard isWanted() else { throw error }
            }
        }
    }

    // MARK: - Readers

    /// Opens a reader. The reader may not cache a file that is being written.
    private nonisolated(nonsending) func openForReading(
        _ file: UInt64, as handle: UInt64, for user: UInt32, wantsCache: Bool, in tree: FileTree.Handle
    ) async throws -> (attributes: FileAttributes, isCached: Bool) {
        let location = Location(file)
        do {
            let attributes = try await retryingWhileBusy {
                try await tree.openForReading(location, as: handle, for: user, wantsCache ? .cached : .direct)
            }
            return (attributes, wantsCache)
        } catch let error as FileError where error.code == .busy {
            return (try await tree.openForReading(location, as: handle, for: user, .direct), false)
        }
    }

    private nonisolated(nonsending) func read(_ file: UInt64, through handle: UInt64, from offset: Int, count: Int)
        async throws -> [UInt8]
    {
        nonisolated(nonsending) func attempt() async throws -> [UInt8] {
            // A program that reads a mapping would get SIGBUS for an error.
            try await callUntilAnswered(while: { readers.withLock { $0[handle]?.isCached == true } }) {
                try await $0.read(Location(file), from: offset, count: count, handle: isPast ? nil : handle)
            }
        }
        do {
            return try await attempt()
        } catch let error as FileError where error.code == .stale {
            try await reopen(handle)
            return try await attempt()
        }
    }

    /// Returns the first offset from `offset` on at which a file has a hole or ends; nil for an offset outside the file.
    private nonisolated(nonsending) func firstHole(in file: UInt64, from offset: Int) async throws -> Int? {
        var start = offset
        while let end = try await tree.call({ try await $0.endOfData(in: Location(file), from: start) }) {
            if end.isHole { return end.offset }
            start = end.offset
        }
        return nil
    }

    /// Opens the handle of a reader again after its session has ended, unless the reader may have lost a lock, or the file has changed.
    /// A cached reader stays closed while the file has a writer.
    private nonisolated(nonsending) func reopen(_ handle: UInt64) async throws {
        guard let reader = readers.withLock({ $0[handle] }), reader.lockOwners.isEmpty,
            let file = try await tree.attributes(at: Location(reader.file.id)), file.size == reader.file.size,
            reader.isCached || file.modified == reader.file.modified
        else { return }
        let generation = tree.generation
        do {
            _ = try await tree.call { tree in
                if reader.isCached {
                    return try await tree.openForReading(Location(file.id), as: handle, for: reader.user, .cached)
                }
                return try await openForReading(file.id, as: handle, for: reader.user, wantsCache: false, in: tree)
                    .attributes
            }
        } catch let error as FileError where error.code == .busy {
            return
        } catch let error as FileError where error.code == .invalid {
            // Another request has opened the handle.
        }
        let isReleased = readers.withLock { readers in
            readers[handle]?.generation = generation
            return readers[handle] == nil
        }
        if isReleased { await close(handle) }
    }

    /// Opens the cached files again after a lost session, and drops the pages of those that have changed meanwhile. A program that reads
    /// a mapping causes no request. Runs until the task is cancelled.
    private func checkMappings(in session: FuseSession) async throws {
        while true {
            try await Task.sleep(for: Self.mappingCheckInterval)
            for (handle, reader) in readers.withLock({ $0.filter(\.value.isCached) }) {
                let asked = Timestamp.present
                // After an error the pages stay, and the next check tries again.
                guard let file = try? await tree.attributes(at: Location(reader.file.id)) else { continue }
                if reader.generation < tree.generation { try? await reopen(handle) }
                // The pages of a replaced file are its only copy, and no writer can open that file any more.
                let mayChange = reader.generation < tree.generation && file.linkCount > 0
                if mayChange { pages.forgetVersion(of: file.id) }
                await pages.validate(file, asked: asked, in: session)
            }
        }
    }

    // MARK: - Locks

    /// Takes or releases a lock. Returns the error number, or 0.
    private nonisolated(nonsending) func take(_ lock: FileLock, on file: UInt64, waits: Bool, _ request: UInt64)
        async throws -> Int32
    {
        var pause = Self.lockPauses.lowerBound
        func isAwaited() -> Bool { requests.isOpen(request) }
        while true {
            let takesRecordLock = !lock.isWholeFile && lock.mode != .unlocked
            if takesRecordLock {
                lockers.withLock { _ = $0[file, default: []].insert(Locker(owner: lock.owner, handle: lock.handle)) }
            }
            let isGranted = try await callUntilAnswered(while: isAwaited) { try await $0.lock(lock) }
            if isGranted { return 0 }
            guard waits else { return EAGAIN }
            // The waiter asks with queries, which write nothing to the log.
            var conflict: FileLock?
            repeat {
                try await Task.sleep(for: pause)
                guard !requests.isInterrupted(request) else { return EINTR }
                pause = min(pause * 2, Self.lockPauses.upperBound)
                conflict = try await callUntilAnswered(while: isAwaited) { try await $0.conflict(with: lock) }
            } while conflict != nil
            guard isAwaited() else { return EINTR }
        }
    }

    /// Forgets some lockers of a file. Returns true if there were any.
    private func forgetLockers(of file: UInt64, where isGone: (Locker) -> Bool) -> Bool {
        lockers.withLock { lockers in
            guard let all = lockers[file], all.contains(where: isGone) else { return false }
            let kept = all.filter { !isGone($0) }
            lockers[file] = kept.isEmpty ? nil : kept
            return true
        }
    }

    /// Removes the process ID from the lock of another mount, where it would name the wrong process.
    private func hidingOtherHosts(_ lock: FileLock) -> FileLock {
        var lock = lock
        let isOfThisMount = lock.handle &- firstHandle < handleCount.load(ordering: .relaxed)
        if !isOfThisMount { lock.process = 0 }
        return lock
    }
}

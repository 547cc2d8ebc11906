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

    /// The formats of models and arrays that programs map into memory.
    package static let usualCachedNames = ["*.safetensors", "*.gguf", "*.onnx", "*.pt", "*.pth", "*.npy", "*.arrow"]

    /// The time between two checks of the files that are open for reading.
    private static let readerCheckInterval = Duration.milliseconds(250)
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
    /// The time for which a reader of a cached file waits for its writers. The kernel reports the closing of a file only after `close`
    /// has returned.
    private static let writerTimeout = Duration.seconds(1)

    /// The most bytes of one `copy_file_range`, as of one read or write of the kernel. A program repeats the call for the rest.
    private static let copiedBytesMax = 1 << 20
    /// The size of the shortest `fuse_dirent`: 24 bytes, and a name that is padded to eight.
    private static let direntBytesMin = 32

    private let client: Client
    private let tree: TreeConnection
    private let requests = OpenRequests()
    private let pages: PageCache
    private let repeatedOpens = RepeatedOpens()
    private let readers: Readers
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
        readers = Readers(of: tree)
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
        let reader = Task { try await isPast ? keepPastLoaded() : checkReaders(in: session) }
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
            answer = try await self.answer(operation, request, in: session)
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

    private nonisolated(nonsending) func answer(_ operation: FuseOperation, _ request: UInt64, in session: FuseSession)
        async throws
        -> FuseAnswer
    {
        switch operation {
        case .lookUp(let location, let thread):
            if repeatedOpens.beginsRepeat(byLookupOf: location, by: thread) {
                try await tree.call { try await $0.replaceByEmptyFile(named: location) }
            }
            guard let attributes = try await tree.attributes(at: location) else { return .status(ENOENT) }
            pages.note(attributes, named: location)
            return .entry(attributes)
        case .attributes(let file, let handle):
            let asked = Timestamp.present
            guard let attributes = try await tree.attributes(at: Location(file)) else { return .status(ESTALE) }
            if let handle, let size = readers[handle]?.cachedSize {
                // The kernel may ignore a new size in this answer, and would then cut the read short, or fill it up with zeros.
                guard attributes.size == size else { return .status(ESTALE) }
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
        case .open(let file, _, _, truncates: false, isReadOnly: true):
            return try await openReader(of: file, in: session)
        case .open(let file, let user, let thread, let truncates, _):
            // Programs may have mapped the file. After this error the kernel looks the name up again, and opens the new file.
            if truncates, let name = pages.name(of: file), !repeatedOpens.isRepeat(ofOpen: name, by: thread) {
                return .status(ESTALE)
            }
            let (_, handle) = try await open { tree, handle in
                try await tree.open(Location(file), as: handle, for: user, truncates: truncates)
            }
            return .opened(handle: handle, isCached: false)
        case .createAndOpen(let location, let new, let isExclusive, let truncates):
            let (attributes, handle) = try await open { tree, handle in
                try await tree.createAndOpen(location, new, as: handle, isExclusive: isExclusive, truncates: truncates)
            }
            return .created(attributes, handle: handle)
        case .read(let file, let handle, let offset, let count, let fillsPages):
            if fillsPages, !isPast { pages.note(handle: handle, hasPagesOf: file) }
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
        case .flush(let file, let owner):
            // Closing any descriptor of a file releases all record locks that the process has on that file.
            guard let handle = forgetLockers(of: file, where: { $0.owner == owner }).first?.handle else { break }
            _ = try await callUntilAnswered { try await $0.lock(FileLock(handle: handle, owner: owner, .unlocked)) }
        case .release(let file, let handle):
            _ = forgetLockers(of: file) { $0.handle == handle }
            // The kernel holds back further releases while twelve are unanswered.
            Task.immediate { await self.close(handle) }
        // Nothing can change the past, so each lock on it is granted.
        case .lock where isPast: break
        case .testLock where isPast: return .conflict(nil)
        case .lock(let lock, let file, let waits):
            return .status(try await take(lock, on: file, waits: waits, request))
        case .testLock(let lock, let file):
            return .conflict(try await tree.call { try await $0.conflict(with: lock, on: file) }.map(hidingOtherHosts))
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

    private func newHandle() -> UInt64 { firstHandle &+ handleCount.add(1, ordering: .relaxed).oldValue }

    /// Opens a file for writing, with a new handle. If the outcome is unknown, the handle is closed, because the file may be open.
    private nonisolated(nonsending) func open<Value>(
        _ body: nonisolated(nonsending) (FileTree.Handle, UInt64) async throws -> Value
    ) async throws -> (Value, handle: UInt64) {
        let handle = newHandle()
        do {
            return (try await tree.call { try await body($0, handle) }, handle)
        } catch let error as LockstepError where error.code == .outcomeUnknown {
            Task { await close(handle) }
            throw error
        }
    }

    private nonisolated(nonsending) func close(_ handle: UInt64) async {
        pages.note(handle: handle, hasPagesOf: nil)
        let isKnownToTree = !isPast && readers.remove(handle)?.mayBePinned != false
        // `callUntilAnswered` outlasts the failures of the cluster. Each write was answered by itself, so closing loses no data.
        if isKnownToTree { try? await callUntilAnswered { try await $0.close(handle) } }
    }

    /// Makes a call that can be repeated, however long the cluster is out of reach. Otherwise a lock could stay without a holder.
    private nonisolated(nonsending) func callUntilAnswered<Value>(
        while isWanted: () -> Bool = { true }, _ body: nonisolated(nonsending) (FileTree.Handle) async throws -> Value
    ) async throws -> Value {
        try await repeatUntilAnswered(while: isWanted) { try await tree.call(body) }
    }

    private nonisolated(nonsending) func repeatUntilAnswered<Value>(
        while isWanted: () -> Bool, _ body: nonisolated(nonsending) () async throws -> Value
    ) async throws -> Value {
        while true {
            do {
                return try await body()
            } catch let error as LockstepError {
                report(error)
                if isWanted() { try await Task.sleep(for: Self.retryPause) }
                guard isWanted() else { throw error }
            }
        }
    }

    // MARK: - Readers

    /// Opens a file for reading only. The kernel may cache a file with a chosen name, unless that file is being written.
    private nonisolated(nonsending) func openReader(of file: UInt64, in session: FuseSession) async throws -> FuseAnswer
    {
        let handle = newHandle()
        readers.add(handle, of: file)
        do {
            let asked = Timestamp.present
            let cached = pages.name(of: file) == nil ? nil : try await attributesAfterWriters(of: file)
            let attributes = if let cached { cached } else { try await tree.attributes(at: Location(file)) }
            if attributes?.linkCount ?? 0 == 0 { try await readers.pin(handle) }
            guard let cached else { return .opened(handle: handle, isCached: false) }
            readers.change(handle) { $0.cachedSize = cached.size }
            pages.note(handle: handle, hasPagesOf: file)
            await pages.validate(cached, asked: asked, in: session)
            return .opened(handle: handle, isCached: true)
        } catch {
            Task { await close(handle) }
            throw error
        }
    }

    /// Returns the attributes of a file when it has no writer; nil if a writer stays.
    private nonisolated(nonsending) func attributesAfterWriters(of file: UInt64) async throws -> FileAttributes? {
        let deadline = ContinuousClock.now + Self.writerTimeout
        var pause = Self.lockPauses.lowerBound
        while true {
            let attributes = try await tree.call { try await $0.attributes(ofUnwritten: file) }
            guard attributes == nil, .now < deadline else { return attributes }
            try await Task.sleep(for: pause)
            pause = min(pause * 2, Self.lockPauses.upperBound)
        }
    }

    private nonisolated(nonsending) func read(_ file: UInt64, through handle: UInt64, from offset: Int, count: Int)
        async throws -> [UInt8]
    {
        // A read that names its handle fails once the session, and so the handle's locks, have ended.
        let needsSession = !isPast && readers[handle]?.lockOwners.isEmpty != true
        // A program that reads a mapping would get SIGBUS for an error.
        return try await callUntilAnswered(while: { readers[handle]?.cachedSize != nil }) {
            try await $0.read(Location(file), from: offset, count: count, handle: needsSession ? handle : nil)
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

    /// Keeps removed files for their readers, and drops the pages of the open files that have changed. Neither a
    /// mapping nor `sendfile` asks the mount before it uses a page. Runs until the task is cancelled.
    private func checkReaders(in session: FuseSession) async throws {
        while true {
            try await Task.sleep(for: Self.readerCheckInterval)
            do {
                try await readers.releaseOrphans()
                for id in pages.filesInUse {
                    let asked = Timestamp.present
                    // The pages of a file that was removed during a lost session are its only copy.
                    guard let file = try? await tree.call({ try await $0.attributes(at: Location(id), follows: false) })
                    else { continue }
                    await pages.validate(file, asked: asked, in: session)
                }
            } catch {
                // The orphans and the pages stay, and the next check tries again.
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
        try await repeatUntilAnswered(while: isAwaited) { try await readers.pin(lock.handle) }
        readers.change(lock.handle) { reader in
            let releasesAll = lock.mode == .unlocked && lock.first == 0 && lock.last == .max
            if releasesAll { reader.lockOwners.remove(lock.owner) } else { reader.lockOwners.insert(lock.owner) }
        }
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
                conflict = try await callUntilAnswered(while: isAwaited) { try await $0.conflict(with: lock, on: file) }
            } while conflict != nil
            guard isAwaited() else { return EINTR }
        }
    }

    /// Forgets some lockers of a file, and returns them.
    private func forgetLockers(of file: UInt64, where isGone: (Locker) -> Bool) -> Set<Locker> {
        lockers.withLock { lockers in
            guard let all = lockers[file] else { return [] }
            let gone = all.filter(isGone)
            lockers[file] = gone.count == all.count ? nil : all.subtracting(gone)
            return gone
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

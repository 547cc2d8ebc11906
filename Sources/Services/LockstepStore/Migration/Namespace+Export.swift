import LockstepShards

extension Namespace {
    /// Returns a version for each shard, which changes with each write.
    package func lastWrites() async throws -> [Int64] {
        var versions: [Int64] = []
        for index in try await 0..<shards.shards.groupCount {
            versions.append(try await shards.shards.shard(index).lastWrite())
        }
        return versions
    }

    /// Passes all keys to `body`, a few at a time, while other clients go on. The keys of a range of slots in one shard are those of one moment.
    package nonisolated(nonsending) func export(to body: nonisolated(nonsending) ([KeyRecord]) async throws -> Void)
        async throws
    {
        var slot = 0
        while slot < KeyPosition.slotCount {
            let export = UInt64.random(in: 0 ... .max)
            let extent = try await withSettings {
                try await shards.freeze(from: KeyPosition(firstIn: slot), as: export)
            }
            let shard = try await shards.shards.shard(extent.shard)
            var failure: (any Error)?
            do { try await read(export, in: shard, to: body) } catch { failure = error }
            // A copy that is not read ends by itself.
            try? await shard.thaw(export)
            if let failure { throw failure }
            guard !extent.slots.isEmpty else {
                throw DumpError("Slot \(slot) is moving. Export again after the resize.")
            }
            slot = extent.slots.upperBound
        }
    }

    private nonisolated(nonsending) func read(
        _ export: UInt64, in shard: StoreShard.Handle,
        to body: nonisolated(nonsending) ([KeyRecord]) async throws -> Void
    ) async throws {
        var next: FrozenKeys.Cursor? = .init()
        var records: [KeyRecord] = []
        while let cursor = next {
            var answer: FrozenKeys.Page?
            do { answer = try await shard.frozenPage(of: export, at: cursor) } catch let error as LockstepError
                where error.isUnavailable
            {
                // Another replica may still have the copy. The error below covers a second failure.
                answer = try? await shard.frozenPage(of: export, at: cursor)
            }
            guard let page = answer else {
                throw DumpError(
                    "The export has lost its copy of the keys, because a node has failed or the export has paused. Export again."
                )
            }
            for part in page.parts {
                if part.offset == nil {
                    records.append(part)
                } else {
                    records[records.count - 1].value.append(part.value)
                }
            }
            next = page.next
            let endsInsideValue = next != nil && next?.offset != 0
            let unfinished = endsInsideValue ? [records.removeLast()] : []
            try await body(exchange(&records, with: unfinished))
        }
    }
}

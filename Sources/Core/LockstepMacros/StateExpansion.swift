extension ActorDescription {
    /// The source of `hashState(into:)`, which gives equal replicas equal hashes.
    var hashStateMember: String {
        let body =
            properties.flatMap { property in property.lines(\.hashing) }
            + ofShards("self.lockstepShard.hashState(into: &hasher)")
        return """
            /// Feeds the replicated properties to a hash that is equal on equal replicas.
            \(body.inBraces(after: "\(access)func hashState(into hasher: inout Lockstep.StateHasher)"))
            """
    }

    /// The source of `writeState(to:)`, which writes a replica's snapshot.
    var writeStateMember: String {
        let written = properties.flatMap { property in
            property.lines { ["writer.write(self.\($0.name), named: \($0.label))"] }
        }
        let body =
            (level == 1 ? [] : ["writer.write(level: \(level))"]) + written
            + ofShards("self.lockstepShard.writeState(to: &writer)")
        return """
            /// Adds the replicated properties, by name, to a snapshot.
            \(body.inBraces(after: "\(access)func writeState(to writer: inout Lockstep.StateWriter)"))
            """
    }

    /// The source of the method that restores a snapshot. It reads all properties before it assigns any.
    var readStateMember: String {
        let level = ["try reader.check(level: \(level))"]
        let migratedMaps = ofShards("try self.lockstepShard.migrate(Sharded.keyedMaps, in: &reader)")
        let levels =
            migrations.flatMap(\.elements).map(\.level)
            + properties.flatMap(\.elements).flatMap(\.migrations).map(\.level)
        let migrated = Set(levels).sorted().flatMap { level in
            properties.flatMap { property in property.lines { $0.migrating(to: level, inside: name) } }
                + migrations.flatMap { migration in migration.lines { $0.level == level ? [$0.running] : [] } }
        }
        let read = properties.flatMap { property in property.lines { [$0.reading] } }
        let readShard = ofShards("let shard = try self.lockstepShard.readState(from: reader)")
        let restoreShard = ofShards("self.lockstepShard.restore(shard, in: self)")
        let body = [level, migratedMaps, migrated, read, readShard, assignments(\.assignment), restoreShard].flatMap(
            \.self)
        return """
            /// Replaces the replicated properties by those of a snapshot, or throws and changes nothing.
            \(body.inBraces(after: "\(access)func readState(from reader: inout Lockstep.StateReader) throws"))
            """
    }

    /// Returns the statements that assign each variable.
    func assignments(_ statement: (PropertyDescription) -> String) -> [String] {
        // Observers may change other properties, so properties without observers come last.
        let observed = properties.flatMap { property in property.lines { $0.isObserved ? [statement($0)] : [] } }
        let plain = properties.flatMap { property in
            property.lines { $0.isObserved || $0.isConstant ? [] : [statement($0)] }
        }
        return observed + plain
    }
}

extension MigrationDescription {
    fileprivate var running: String {
        "try reader.migrate(to: \(level), \(name.withoutBackticks.quoted), Self.\(reference))"
    }
}

extension PropertyDescription {
    /// The code that hashes the property. The compiler reports a type that cannot be replicated here.
    fileprivate var hashing: [String] {
        let code = "hasher.combine(self.\(name), named: \(label))"
        return place?.reporting(code) ?? [code]
    }

    fileprivate var reading: String {
        isConstant
            ? "try reader.check(self.\(name), named: \(label))"
            : "let p\(index) = try reader.read(\(label), or: self.\(name))"
    }

    var assignment: String { "self.\(name) = p\(index)" }
}

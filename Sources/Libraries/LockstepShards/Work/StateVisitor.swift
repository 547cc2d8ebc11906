/// A hash, the writer of a snapshot or its reader, so that a type lists its state once for all three.
protocol StateVisitor: ~Copyable {
    associatedtype Failure: Error

    mutating func visit(_ value: inout some Codable & Sendable, named name: String) throws(Failure)
    mutating func visit(collection: inout some StateCollection, named name: String) throws(Failure)
}

extension StateHasher: StateVisitor {
    typealias Failure = Never

    mutating func visit(_ value: inout some Codable & Sendable, named name: String) { combine(value, named: name) }

    mutating func visit(collection: inout some StateCollection, named name: String) { combine(collection, named: name) }
}

extension StateWriter: StateVisitor {
    typealias Failure = Never

    mutating func visit(_ value: inout some Codable & Sendable, named name: String) { write(value, named: name) }

    mutating func visit(collection: inout some StateCollection, named name: String) { write(collection, named: name) }
}

extension StateReader: StateVisitor {
    typealias Failure = any Error

    func visit(_ value: inout some Codable & Sendable, named name: String) throws { value = try read(name, or: value) }

    func visit(collection: inout some StateCollection, named name: String) throws {
        collection = try read(name, or: collection)
    }
}

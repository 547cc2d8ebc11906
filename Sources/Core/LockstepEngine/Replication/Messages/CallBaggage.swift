import Instrumentation

/// The tracing data sent with a call: the values that the process's instrument takes from the caller's context.
package enum CallBaggage {
    /// The maximum size in bytes; larger baggage is not sent.
    static let sizeMax = Int(UInt16.max)

    private struct Pairs: Injector, Extractor {
        func inject(_ value: String, forKey key: String, into carrier: inout [String: String]) { carrier[key] = value }

        func extract(key: String, from carrier: [String: String]) -> String? { carrier[key] }
    }

    /// The baggage of the task that calls, encoded; nil if it has none.
    package static func current(upTo sizeMax: Int = sizeMax) -> [UInt8]? {
        guard let context = ServiceContext.current else { return nil }
        var pairs: [String: String] = [:]
        InstrumentationSystem.instrument.inject(context, into: &pairs, using: Pairs())
        guard !pairs.isEmpty else { return nil }
        var writer = WireWriter()
        // Strings can always be encoded. A trace that is too large must not fail its call.
        guard (try? writer.write(pairs)) != nil, writer.count <= sizeMax else { return nil }
        return writer.bytes
    }

    /// Runs a call with the context that came with it, or without any context.
    static func with<Value>(_ bytes: [UInt8]?, _ body: () -> Value) -> Value {
        // An unreadable trace must not keep the call from running.
        guard let bytes, let pairs = try? WireReader.value(in: bytes) as [String: String] else {
            return ServiceContext.withValue(nil, operation: body)
        }
        var context = ServiceContext.topLevel
        InstrumentationSystem.instrument.extract(pairs, into: &context, using: Pairs())
        return ServiceContext.withValue(context, operation: body)
    }
}

extension Shard: KeyFinder {
    package func keys(of call: inout Delivery, deliver: (inout Delivery) -> Void) -> [UInt64]? {
        var copy = call
        // A call that cannot be decoded gets its error when it runs.
        switch try? localKeysUser?.footprint(of: &copy) ?? .namedKeys {
        case .wholeShard, nil: return nil
        case .keys(let positions): return positions.map(\.rawValue)
        case .namedKeys:
            // The generated code of any other method might run without asking the shard.
            guard keyedMethods.contains(call.method) else { return nil }
            if tuning.injectedBug == .noMarks { return [] }
            mode = .findingKeys
            deliver(&call)
            mode = .delivery
            return foundKeys.take()?.inOrder
        }
    }

    package var toleratesEarlierContext: Bool { localKeysUser != nil }
}

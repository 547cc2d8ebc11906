import ArgumentParser

extension ValidationError {
    /// Throws if `pollers` is not 1, 2, 4 or 8.
    package static func check(pollers: Int) throws {
        guard [1, 2, 4, 8].contains(pollers) else {
            throw ValidationError("--pollers must be 1, 2, 4 or 8, not \(pollers).")
        }
    }
}

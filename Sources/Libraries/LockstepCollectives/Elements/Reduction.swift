import Lockstep

/// The way in which the elements of all contributors are combined, position by position.
///
/// Elements are combined in the order of the participants, so the result does not depend on sizes or timing. `Float16` and ``BFloat16``
/// are combined as `Float`, and rounded once. Every NaN in a result is the same quiet NaN.
public enum Reduction: Int, Sendable, Codable, CaseIterable {
    /// The sum. Integers wrap around.
    case sum
    /// The sum divided by the number of contributors. For integers it is exact, and rounded toward zero.
    case average
    /// The product. Integers wrap around.
    case product
    /// The least element; NaN if any element is NaN. −0 is less than +0.
    case minimum
    /// The greatest element; NaN if any element is NaN. +0 is greater than −0.
    case maximum
}

/// The bytes of one contributor.
enum Operand {
    case blob(Blob)
    /// This participant's own bytes, which are valid during ``Reduction/combine(_:as:into:)``.
    case own(UnsafeRawBufferPointer)
}

extension Reduction {
    /// Combines one or more operands, each of the size of `output`.
    func combine(_ operands: [Operand], as type: ElementType, into output: UnsafeMutableRawBufferPointer) {
        guard let results = output.baseAddress, !output.isEmpty else { return }
        var inputs: [UnsafeRawPointer] = []
        // Each blob lends its bytes only during a closure, so the closures nest.
        func take(_ bytes: UnsafeRawBufferPointer) {
            guard bytes.count == output.count, let start = bytes.baseAddress else {
                preconditionFailure("all operands must have the size of the result")
            }
            inputs.append(start)
            goOn()
        }
        func goOn() {
            switch operands.dropFirst(inputs.count).first {
            case .blob(let blob): blob.withUnsafeBytes(take)
            case .own(let bytes): take(bytes)
            case nil: Fold(inputs: inputs, results: results, count: output.count / type.size).run(self, as: type)
            }
        }
        goOn()
    }
}

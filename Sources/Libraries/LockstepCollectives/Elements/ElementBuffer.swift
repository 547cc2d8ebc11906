@_spi(Services) import Lockstep

/// Elements in row-major order whose type is known only at run time, such as a tensor of another library.
///
/// `@unchecked Sendable`: the caller of an operation leaves the memory alone until the operation has ended.
package final class ElementBuffer: @unchecked Sendable, Elements {
    /// The bytes of the elements. If an operation has returned this buffer, they are valid while the buffer is referenced.
    package let memory: UnsafeMutableRawBufferPointer
    /// The type of the elements.
    package let elementType: ElementType
    let rowShape: [Int]
    private let isOwner: Bool

    /// The number of elements.
    package var count: Int { memory.count / elementType.size }

    /// Refers to elements without copying them.
    ///
    /// - Parameters:
    ///   - start: The address of the first element, which is aligned for its type. It may be nil if there are no elements.
    ///   - type: The type of the elements.
    ///   - shape: The length of each dimension. The participants of an operation must agree on all lengths but the first.
    /// - Throws: ``CollectiveError/Code/invalid`` if no memory can have this address and shape.
    package init(borrowing start: UnsafeMutableRawPointer?, of type: ElementType, shape: [Int]) throws {
        let size = shape.reduce(type.size as Int?) { size, length in
            guard let product = size?.multipliedReportingOverflow(by: length), !product.overflow, length >= 0 else {
                return nil
            }
            return product.partialValue
        }
        guard let size, size < 1 << 48, shape.count <= 64,
            size == 0 || start != nil && Int(bitPattern: start) % type.size == 0
        else {
            throw CollectiveError(
                .invalid,
                "The array of \(type) with the shape \(Array(shape.prefix(64))) cannot be read. Pass an aligned address, and up to 64 lengths that fit the memory."
            )
        }
        memory = .init(start: start, count: size)
        elementType = type
        rowShape = Array(shape.dropFirst())
        isOwner = false
    }

    /// Creates a buffer with memory of its own, which `fill` writes.
    package init(of type: ElementType, count: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void) {
        memory = .allocate(byteCount: count * type.size, alignment: 16)
        elementType = type
        rowShape = []
        isOwner = true
        LargeMemory.prepare(memory)
        fill(memory)
    }

    deinit { if isOwner { memory.deallocate() } }

    func withBytes<Value>(in range: Range<Int>, _ body: (UnsafeRawBufferPointer) -> Value) -> Value {
        body(
            UnsafeRawBufferPointer(
                rebasing: memory[range.lowerBound * elementType.size..<range.upperBound * elementType.size]))
    }
}

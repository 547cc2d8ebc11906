/// Finds the elements of a collection in its previous value: at the same offset, or else in the same order.
@usableFromInline
struct UnchangedElements<Elements: Collection> {
    @usableFromInline let previous: Elements
    /// The place in the previous value that has the offset of the next element.
    @usableFromInline var parallel: Place
    /// The place after the element that was found last.
    @usableFromInline var following: Place
    /// The number of elements that searches may still pass over. It keeps the time linear if the whole collection was replaced.
    @usableFromInline var stepsLeft: Int

    @usableFromInline typealias Place = (index: Elements.Index, offset: Int)

    /// - Parameter offset: The offset of the first element that will be searched.
    @inlinable
    init(in previous: Elements, from offset: Int) {
        self.previous = previous
        parallel = (previous.index(previous.startIndex, offsetBy: offset), offset)
        following = parallel
        stepsLeft = 4 * previous.count
    }

    /// Returns the offset that the next element had in the previous value; nil if the element counts as new.
    @inlinable
    mutating func offset(ofNext element: Elements.Element) -> Int? {
        let sameOffset = parallel
        parallel = successor(of: parallel)
        guard let place = has(element, at: sameOffset) ? sameOffset : search(for: element) else { return nil }
        following = successor(of: place)
        return place.offset
    }

    @inlinable
    mutating func search(for element: Elements.Element) -> Place? {
        var place = following
        while !has(element, at: place) {
            guard stepsLeft > 0 else { return nil }
            stepsLeft -= 1
            // An element that has moved to the front is followed by those from the beginning.
            place = place.index < previous.endIndex ? successor(of: place) : (previous.startIndex, 0)
            guard place.offset != following.offset else { return nil }
        }
        return place
    }

    @inlinable
    func has(_ element: Elements.Element, at place: Place) -> Bool {
        place.index < previous.endIndex && StoredBits.areEqual(element, previous[place.index])
    }

    @inlinable
    func successor(of place: Place) -> Place {
        guard place.index < previous.endIndex else { return place }
        return (previous.index(after: place.index), place.offset + 1)
    }
}

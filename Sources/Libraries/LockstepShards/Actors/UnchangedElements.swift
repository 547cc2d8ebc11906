/// Finds the elements of a collection in its previous value: at the same offset, or else in the same order.
struct UnchangedElements<Elements: Collection> {
    private let previous: Elements
    /// The place in the previous value that has the offset of the next element.
    private var parallel: Place
    /// The place after the element that was found last.
    private var following: Place
    /// The number of elements that searches may still pass over. It keeps the time linear if the whole collection was replaced.
    private var stepsLeft: Int

    private struct Place {
        var index: Elements.Index
        var offset = 0
    }

    init(in previous: Elements) {
        self.previous = previous
        parallel = Place(index: previous.startIndex)
        following = parallel
        stepsLeft = 4 * previous.count
    }

    /// Returns the offset that the next element had in the previous value; nil if the element counts as new.
    mutating func offset(ofNext element: Elements.Element) -> Int? {
        let sameOffset = parallel
        parallel = successor(of: parallel)
        guard let place = has(element, at: sameOffset) ? sameOffset : search(for: element) else { return nil }
        following = successor(of: place)
        return place.offset
    }

    private mutating func search(for element: Elements.Element) -> Place? {
        var place = following
        while !has(element, at: place) {
            guard place.index < previous.endIndex, stepsLeft > 0 else { return nil }
            stepsLeft -= 1
            place = successor(of: place)
        }
        return place
    }

    private func has(_ element: Elements.Element, at place: Place) -> Bool {
        place.index < previous.endIndex && StoredBits.areEqual(element, previous[place.index])
    }

    private func successor(of place: Place) -> Place {
        guard place.index < previous.endIndex else { return place }
        return Place(index: previous.index(after: place.index), offset: place.offset + 1)
    }
}

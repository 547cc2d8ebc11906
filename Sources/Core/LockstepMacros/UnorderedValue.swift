import SwiftSyntax

/// A value whose elements come in a different order in every process.
enum UnorderedValue {
    case set, dictionary, keys, values

    /// Classifies a type by its spelling.
    init?(_ type: TypeSyntax) {
        if type.is(DictionaryTypeSyntax.self) {
            self = .dictionary
        } else if let attributed = type.as(AttributedTypeSyntax.self) {
            self.init(attributed.baseType)
        } else {
            let name = type.as(IdentifierTypeSyntax.self)?.name ?? type.as(MemberTypeSyntax.self)?.name
            self.init(typeName: name?.text)
        }
    }

    init?(typeName: String?) {
        switch typeName {
        case "Set": self = .set
        case "Dictionary": self = .dictionary
        default: return nil
        }
    }

    /// Returns the unordered value that a member without arguments yields, if any.
    func member(_ name: String) -> UnorderedValue? {
        switch (self, name) {
        case (.dictionary, "keys"): .keys
        case (.dictionary, "values"): .values
        case (_, "lazy"): self
        default: nil
        }
    }

    /// Returns the unordered value that a method yields, if any.
    func method(_ name: String) -> UnorderedValue? {
        switch self {
        case .set where Self.setsOfSets.contains(name): .set
        case .dictionary where Self.dictionariesOfDictionaries.contains(name): .dictionary
        default: nil
        }
    }

    private static let setsOfSets: Set = [
        "filter", "union", "intersection", "subtracting", "symmetricDifference",
    ]
    private static let dictionariesOfDictionaries: Set = [
        "filter", "mapValues", "compactMapValues", "merging",
    ]

    /// The members whose results depend on the order of the elements.
    static let orderedMembers: Set = [
        "compactMap", "dropFirst", "dropLast", "elementsEqual", "enumerated", "first", "firstIndex", "flatMap",
        "forEach", "joined", "makeIterator", "map", "popFirst", "prefix", "randomElement", "reduce", "removeFirst",
        "reversed", "shuffled", "split", "startIndex", "suffix",
    ]
    /// The members that would mutate a sorted copy, or have no equivalent on one.
    static let membersOfTheOriginal: Set = [
        "firstIndex", "makeIterator", "popFirst", "removeFirst", "startIndex",
    ]
    /// The methods whose result has the elements of the original, in its order.
    static let transformations: Set = ["compactMap", "flatMap", "map"]
    /// The members whose results do not depend on the order of the elements.
    static let harmlessMembers: Set = ["allSatisfy", "contains", "count", "isEmpty", "max", "min", "sorted"]

    /// The methods of sets that take sequences in any order.
    static let setMethods: Set = [
        "formIntersection", "formSymmetricDifference", "formUnion", "intersection", "isDisjoint", "isSubset",
        "isSuperset", "subtract", "subtracting", "symmetricDifference", "union",
    ]

    /// The call that puts the elements in order, as far as there is an obvious order.
    var sorting: String? {
        switch self {
        case .set, .keys: ".sorted()"
        case .dictionary: ".sorted(by: { $0.key < $1.key })"
        case .values: nil
        }
    }
}

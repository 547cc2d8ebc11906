/// A value of a ``KeyedMap`` that can always be encoded and decoded, as can its key, so that a resize need not try that before the value moves.
@_documentation(visibility: internal)
public protocol AlwaysDecodable: Codable {}

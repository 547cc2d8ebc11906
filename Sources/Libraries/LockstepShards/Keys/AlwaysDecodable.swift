/// A value of a ``KeyedMap`` that can decode all that it encodes, so that a resize need not try that before the value moves.
@_documentation(visibility: internal)
public protocol AlwaysDecodable: Codable {}

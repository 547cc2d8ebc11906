import Distributed

/// The stand-in for an actor that a client knows only by its schema. It has no methods of its own, and is never hosted.
///
/// See ``Client/group(_:schema:through:)``.
@Replicated
@_documentation(visibility: internal)
public distributed actor DynamicActor {
    /// The published changes stay encoded.
    public typealias Change = EncodedValue
}

/// Makes a struct or an enum fast to encode: it writes and reads itself, without `Codable` in between.
///
/// ```swift
/// @Wire
/// struct Order: Codable, Sendable {
///     var id: Int
///     var note: String?
/// }
/// ```
///
/// The bytes match the synthesized `Codable`, so that the macro may be added or removed at any time, even while some
/// members run a release with it and others one without. As with `Codable`, a struct's `CodingKeys` names the fields,
/// and optional properties may be missing. A type that cannot be written this way, such as a class or a type that has
/// its own `encode(to:)`, is an error.
@attached(member, names: named(write), named(init), named(describe))
@attached(
    extension,
    conformances: WireWritable,
    WireReadable,
    WireDescribed,
    names: named(write),
    named(init),
    named(describe)
)
public macro Wire() = #externalMacro(module: "LockstepMacros", type: "WireMacro")

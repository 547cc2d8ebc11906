/// A point on the earth. A sorted set keeps a location as a score: a geohash of 26 bits for each coordinate, as in Redis.
struct Location {
    static let longitudes = -180.0...180.0
    /// The latitudes of the Web Mercator projection, which Redis uses too.
    static let latitudes = -85.051_128_78...85.051_128_78
    /// The bits of each coordinate. Both together fit exactly into the 53 bits of a score.
    private static let bits = 26
    /// The radius of the earth as Redis has it, so that distances are the same.
    private static let earthMeters = 6_372_797.560_856

    /// The coordinates in degrees.
    let longitude: Double
    let latitude: Double

    init(longitude: Double, latitude: Double) {
        self.longitude = longitude
        self.latitude = latitude
    }

    /// Creates the center of the cell that a score stands for.
    init(score: Double) {
        let hash = UInt64(exactly: score.rounded(.down)) ?? 0
        func center(_ shift: Int, in range: ClosedRange<Double>) -> Double {
            let cell = Double((0..<Self.bits).reduce(0) { $0 | (hash >> (2 * $1 + shift) & 1) << $1 })
            let edges = [cell, cell + 1].map {
                range.lowerBound + $0 / Double(1 << Self.bits) * (range.upperBound - range.lowerBound)
            }
            return (edges[0] + edges[1]) / 2
        }
        self.init(longitude: center(1, in: Self.longitudes), latitude: center(0, in: Self.latitudes))
    }

    private static func cell(of degrees: Double, in range: ClosedRange<Double>, bits: Int = bits) -> Int {
        Int(((degrees - range.lowerBound) / (range.upperBound - range.lowerBound) * Double(1 << bits)).rounded(.down))
    }

    /// Interleaves the bits of a column and a row, each of which wraps around.
    private static func hash(column: Int, row: Int, bits: Int = bits) -> Int {
        (0..<bits).reduce(0) { $0 | (column >> $1 & 1) << (2 * $1 + 1) | (row >> $1 & 1) << (2 * $1) }
    }

    private func hash(latitudes: ClosedRange<Double>) -> Int {
        let last = 1 << Self.bits - 1
        return Self.hash(
            column: min(last, Self.cell(of: longitude, in: Self.longitudes)),
            row: min(last, Self.cell(of: latitude, in: latitudes)))
    }

    var score: Double { Double(hash(latitudes: Self.latitudes)) }

    /// The eleven characters of the standard geohash, whose latitudes reach the poles.
    var geohash: ByteString {
        let hash = hash(latitudes: -90...90)
        let alphabet = Array("0123456789bcdefghjkmnpqrstuvwxyz".utf8)
        return ByteString((1...10).map { alphabet[hash >> (52 - 5 * $0) & 31] } + [alphabet[0]])
    }

    /// Returns the meters along a great circle, by the haversine formula.
    func distance(to other: Location) -> Double {
        let north = Self.sine((other.latitude - latitude) / 2)
        let east = Self.sine((other.longitude - longitude) / 2)
        let square = north * north + Self.sine(90 - latitude) * Self.sine(90 - other.latitude) * east * east
        return 2 * Self.earthMeters * Self.arcsine(min(1, square).squareRoot())
    }

    /// Returns ascending ranges of scores that include all locations within some meters to the north or south, and to the east or west.
    func scores(north: Double, east: Double) -> [Range<Int>] {
        let height = min(180, north / Self.earthMeters * 180 / .pi)
        // A circle of latitude is shortest at the edge that is nearest to a pole. An arc of it is at most π/2 times its chord.
        let width = min(180, east / Self.earthMeters * 90 / Self.sine(90 - min(89, abs(latitude) + height)))
        let bits = (1...Self.bits).last { 170 / Double(1 << $0) > max(height, width / 2) } ?? 1
        func cells(_ center: Double, _ reach: Double, in range: ClosedRange<Double>) -> ClosedRange<Int> {
            Self.cell(of: center - reach, in: range, bits: bits)...Self.cell(of: center + reach, in: range, bits: bits)
        }
        let hashes = cells(longitude, width, in: Self.longitudes).flatMap { column in
            cells(latitude, height, in: Self.latitudes).map { Self.hash(column: column, row: $0, bits: bits) }
        }
        let shift = 2 * (Self.bits - bits)
        return Set(hashes).sorted().map { $0 << shift..<($0 + 1) << shift }
    }

    // The C library's functions differ in their last bit between processors and releases, and replicas must not.

    /// Returns the sine of an angle from -180 to 180 degrees, by its Taylor series.
    private static func sine(_ degrees: Double) -> Double {
        let angle = (degrees > 90 ? 180 - degrees : degrees < -90 ? -180 - degrees : degrees) * (.pi / 180)
        var sum = 1.0
        for power in stride(from: 24.0, to: 0, by: -2) { sum = 1 - sum * angle * angle / (power * (power + 1)) }
        return angle * sum
    }

    /// Returns the arcsine of a number from 0 to 1 in radians, by its Taylor series.
    private static func arcsine(_ value: Double) -> Double {
        guard value <= 0.5 else { return .pi / 2 - 2 * arcsine(((1 - value) / 2).squareRoot()) }
        var sum = 1.0
        for power in stride(from: 51.0, to: 0, by: -2) {
            let ratio = power * power / ((power + 1) * (power + 2))
            sum = 1 + sum * value * value * ratio
        }
        return value * sum
    }
}

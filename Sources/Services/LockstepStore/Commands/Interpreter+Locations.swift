import LockstepShards

extension Command {
    static let locations = [
        Command("geoadd", -5, .grow) { try $0.addLocations() },
        Command("geopos", -2) { try $0.getLocations(asGeohash: false) },
        Command("geohash", -2) { try $0.getLocations(asGeohash: true) },
        Command("geodist", -4) { try $0.getDistance() },
        Command("geosearch", -7, .linear) { try $0.searchLocations() },
        Command("geosearchstore", -8, [.grow, .linear], keys: .firstTwo) { try $0.searchLocations() },
        Command("georadius", -6, [.grow, .linear], keys: .found(LocationSearch.keys)) { try $0.searchLocations() },
        Command("georadiusbymember", -5, [.grow, .linear], keys: .found(LocationSearch.keys)) {
            try $0.searchLocations()
        },
        Command("georadius_ro", -6, .linear) { try $0.searchLocations() },
        Command("georadiusbymember_ro", -5, .linear) { try $0.searchLocations() },
    ]
}

extension Arguments {
    fileprivate mutating func location() throws -> Location {
        let longitude = try double()
        let latitude = try double()
        guard Location.longitudes.contains(longitude), Location.latitudes.contains(latitude) else {
            throw CommandError(
                "invalid longitude,latitude pair \(ByteString(longitude, decimals: 6)),\(ByteString(latitude, decimals: 6))"
            )
        }
        return Location(longitude: longitude, latitude: latitude)
    }

    /// Reads a unit, and returns its meters.
    fileprivate mutating func unit() throws -> Double {
        let meters: [ByteString: Double] = ["M": 1, "KM": 1000, "FT": 0.3048, "MI": 1609.34]
        return try meters[next().uppercased]
            ?? CommandError("unsupported unit provided. please use M, KM, FT, MI").thrown()
    }
}

/// The arguments of `GEOSEARCH`, of `GEORADIUS` and of their variants.
private struct LocationSearch {
    let source: ByteString
    var destination: ByteString?
    var center: Location?
    /// The member whose location is the center, if the command names a member in place of coordinates.
    var centerMember: ByteString?
    /// The meters from the center to the edges of the area. Both are the radius unless the area is a box.
    var reach: (north: Double, east: Double, isBox: Bool)?
    var unit = 1.0
    var count: Int?
    var flags: Set<ByteString> = []
    var isDescending: Bool?

    init(_ words: [ByteString]) throws {
        var arguments = Arguments(words)
        let name = arguments.commandName
        let isSearch = name.hasPrefix("geosearch")
        destination = name == "geosearchstore" ? try arguments.next() : nil
        source = try arguments.next()
        if !isSearch {
            if name.contains("bymember") {
                centerMember = try arguments.next()
            } else {
                center = try arguments.location()
            }
            try readArea(&arguments, isBox: false)
        }
        while let option = arguments.option() {
            switch option {
            case "WITHDIST", "WITHHASH", "WITHCOORD", "ANY": flags.insert(option)
            case "STOREDIST" where name == "geosearchstore": flags.insert(option)
            case "STORE", "STOREDIST":
                guard !isSearch, !name.hasSuffix("_ro") else { throw CommandError.syntax }
                destination = try arguments.next()
                flags = flags.subtracting(["STOREDIST"]).union([option])
            case "ASC", "DESC": isDescending = option == "DESC"
            case "COUNT": count = try arguments.integer()
            case "FROMMEMBER" where isSearch && center == nil: centerMember = try arguments.next()
            case "FROMLONLAT" where isSearch && centerMember == nil: center = try arguments.location()
            case "BYRADIUS" where isSearch && reach?.isBox != true: try readArea(&arguments, isBox: false)
            case "BYBOX" where isSearch && reach?.isBox != false: try readArea(&arguments, isBox: true)
            default: throw CommandError.syntax
            }
        }
        try check(name)
    }

    private mutating func readArea(_ arguments: inout Arguments, isBox: Bool) throws {
        let sizes = try (isBox ? ["width", "height"] : ["radius"]).map {
            try arguments.double(or: CommandError("need numeric \($0)"))
        }
        guard sizes.allSatisfy({ $0 >= 0 }) else {
            throw CommandError("\(isBox ? "height or width" : "radius") cannot be negative")
        }
        unit = try arguments.unit()
        reach = isBox ? (sizes[1] * unit / 2, sizes[0] * unit / 2, true) : (sizes[0] * unit, sizes[0] * unit, false)
    }

    private func check(_ name: String) throws(CommandError) {
        if let count, count <= 0 { throw CommandError("COUNT must be > 0") }
        guard destination == nil || details.isEmpty else {
            let subject = name == "geosearchstore" ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS"
            throw CommandError("\(subject) is not compatible with WITHDIST, WITHHASH and WITHCOORD options")
        }
        guard center != nil || centerMember != nil else {
            throw CommandError("exactly one of FROMMEMBER or FROMLONLAT can be specified for \(name)")
        }
        guard reach != nil else { throw CommandError("exactly one of BYRADIUS and BYBOX can be specified for \(name)") }
        guard count != nil || !flags.contains("ANY") else {
            throw CommandError("the ANY argument requires COUNT argument")
        }
    }

    /// The options that add something to each result, in the order of the reply.
    var details: [ByteString] { ["WITHDIST", "WITHHASH", "WITHCOORD"].filter(flags.contains) }

    @Sendable static func keys(in words: [ByteString]) -> [ByteString] {
        // A malformed command gets its error when it runs.
        [words[1], (try? Self(words))?.destination].compactMap(\.self)
    }

    /// Returns the members in the area, each with its distance in the search's unit.
    func results(in set: SortedSet) throws -> [(element: SortedSet.Element, distance: Double)] {
        guard !set.isEmpty, let reach else { return [] }
        guard let center = center ?? centerMember.flatMap({ set[$0] }).map(Location.init(score:)) else {
            throw CommandError("member \(centerMember?.excerpt ?? "") does not exist")
        }
        let rank = { (score: Int) in set.rank(of: .init(score: Double(score), member: "")) }
        let ranks = center.scores(north: reach.north, east: reach.east).map {
            rank($0.lowerBound)..<rank($0.upperBound)
        }
        let inside = AnySequence(ranks.joined()).lazy.compactMap {
            rank -> (element: SortedSet.Element, distance: Double)? in
            let element = set[rank: rank]
            let place = Location(score: set[rank: rank].score)
            let corner = Location(longitude: center.longitude, latitude: place.latitude)
            let distance = center.distance(to: place)
            let isInside =
                reach.isBox
                ? corner.distance(to: center) <= reach.north && corner.distance(to: place) <= reach.east
                : distance <= reach.north
            return isInside ? (element, distance / unit) : nil
        }
        var found = Array(inside.prefix(flags.contains("ANY") ? count ?? .max : .max))
        if isDescending != nil || count != nil && !flags.contains("ANY") {
            found.sort { isDescending == true ? $0.distance > $1.distance : $0.distance < $1.distance }
        }
        return Array(found.prefix(count ?? .max))
    }
}

extension Interpreter {
    /// Runs `GEOADD` as the `ZADD` that it stands for.
    fileprivate func addLocations() throws {
        var words = ["zadd", try arguments.next()]
        while let option = ["NX", "XX", "CH"].first(where: { arguments.accept($0) }) { words.append(option) }
        guard arguments.count.isMultiple(of: 3), !(words[2...].contains("NX") && words[2...].contains("XX")) else {
            throw CommandError.syntax
        }
        while !arguments.isEmpty { words += [ByteString(score: try arguments.location().score), try arguments.next()] }
        arguments = Arguments(words)
        try addScores(increments: false)
    }

    private func reply(_ location: Location?) {
        guard let location else { return reply.nullArray() }
        reply.array(2)
        reply.score(location.longitude)
        reply.score(location.latitude)
    }

    fileprivate func getLocations(asGeohash: Bool) throws {
        let set = try nextSortedSet()
        reply.array(arguments.count)
        for location in arguments.rest().map({ set[$0].map(Location.init(score:)) }) {
            if asGeohash { reply.string(location?.geohash) } else { reply(location) }
        }
    }

    fileprivate func getDistance() throws {
        let key = try arguments.next()
        let members = try arguments.next(2)
        let unit = arguments.isEmpty ? 1 : try arguments.unit()
        try arguments.finish()
        let set = try keys.container(key) ?? SortedSet()
        let ends = members.compactMap { set[$0].map(Location.init(score:)) }
        reply.string(ends.count < 2 ? nil : ByteString(ends[0].distance(to: ends[1]) / unit, decimals: 4))
    }

    fileprivate func searchLocations() throws {
        let search = try LocationSearch(arguments.all)
        let found = try search.results(in: keys.container(search.source) ?? SortedSet())
        let details = search.details
        if let destination = search.destination {
            let stored = found.map { search.flags.contains("STOREDIST") ? .init(score: $1, member: $0.member) : $0 }
            try keys.replace(destination, by: SortedSet(stored))
            return reply.integer(found.count)
        }
        reply.array(found.count)
        for (element, distance) in found {
            if !details.isEmpty { reply.array(1 + details.count) }
            reply.string(element.member)
            if details.contains("WITHDIST") { reply.string(ByteString(distance, decimals: 4)) }
            if details.contains("WITHHASH") { reply.integer(Int(element.score)) }
            if details.contains("WITHCOORD") { reply(Location(score: element.score)) }
        }
    }
}

/// The figures of `lockstep-lab perf bulk`, and their plots.
struct BulkPlots: Decodable {
    static let members = [2, 3, 4, 6, 8]
    private static let sizes = [10_000, 1_000_000, 100_000_000]
    /// The number of members in the plot by size, and the size in the plot by members.
    private static let (picturedMembers, picturedSize) = (3, 1_000_000)

    /// Bytes a second, by the name that the command gives them.
    let figures: [String: Double]

    var plots: [Plot] {
        let bySize = Axis(
            label: "size of a message", ticks: zip(Self.sizes, ["10 KB", "1 MB", "100 MB"]).map { (Double($0), $1) },
            isLogarithmic: true,
            range: Double(Self.sizes[0])...Double(Self.sizes[Self.sizes.count - 1]))
        let byMembers = Axis(
            label: "members", ticks: Self.members.map { (Double($0), "\($0)") }, isLogarithmic: false,
            range: 1.75...8.25)
        return [
            plot("bulk-size.svg", "by their size", "\(Self.picturedMembers) members on one host", bySize) {
                (Self.picturedMembers, $0)
            },
            plot("bulk-members.svg", "by the number of members", "Messages of 1 MB on one host", byMembers) {
                ($0, Self.picturedSize)
            },
        ]
    }

    /// - Parameter place: Returns the number of members and the size for a tick of the axis.
    private func plot(_ file: String, _ by: String, _ subtitle: String, _ x: Axis, place: (Int) -> (Int, Int)) -> Plot {
        func points(_ row: (_ members: Int) -> String) -> [(x: Double, y: Double)] {
            x.ticks.compactMap { tick in
                let (members, size) = place(Int(tick.value))
                return figures["\(members) members, \(size) bytes, \(row(members)), bytes a second"].map {
                    (tick.value, $0)
                }
            }
        }
        let series = [
            Series(name: "Lockstep, all send", style: .first, points: points { "\($0) sending" }),
            Series(name: "Lockstep, half send", style: .third, points: points { "\(($0 + 1) / 2) sending" }),
            Series(name: "Lockstep, one sends", style: .first, isDashed: true, points: points { _ in "1 sending" }),
            Series(name: "MPI_Bcast, one sends", style: .second, isDashed: true, points: points { _ in "MPI_Bcast" }),
        ].filter { !$0.points.isEmpty }
        let y = Axis.decades("bytes per second", around: series.flatMap { $0.points.map(\.y) }, Plots.bytesPerSecond)
        let title = "Updates with large arguments, \(by)"
        return Plot(
            file: file, title: title, svg: Chart(title: title, subtitle: subtitle, x: x, y: y, series: series).svg)
    }
}

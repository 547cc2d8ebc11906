/// Passes on the lines of a long task. Of the lines that only show its progress, it passes one each second.
package final class Progress {
    private let print: (String) -> Void
    private var next = ContinuousClock.now + .seconds(1)

    package init(_ print: @escaping (String) -> Void) { self.print = print }

    func say(_ line: String) { print(line) }

    func update(_ line: @autoclosure () -> String) {
        guard .now >= next else { return }
        next = .now + .seconds(1)
        print(line())
    }
}

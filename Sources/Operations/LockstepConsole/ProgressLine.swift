import Glibc

/// A status line that is rewritten in place on standard error, only if that is a terminal.
package struct ProgressLine: Sendable {
    private let isShown = isatty(STDERR_FILENO) == 1

    package init() {}

    /// Replaces the line's text.
    package func show(_ text: String) { write("\r\(text)\u{1B}[K") }

    /// Takes the line away.
    package func clear() { write("\r\u{1B}[K") }

    private func write(_ text: String) {
        guard isShown else { return }
        _ = text.utf8.withContiguousStorageIfAvailable {
            Glibc.write(STDERR_FILENO, $0.baseAddress, $0.count)
        }
    }
}

@preconcurrency import Dispatch
import Glibc

/// Signals that a program takes note of instead of being ended by them.
package enum ProgramSignals {
    /// Returns a stream of the signals that arrive from now on.
    package static func sequence(_ signals: Int32...) -> AsyncStream<Int32> {
        AsyncStream { continuation in
            let sources = signals.map { signal in
                _ = Glibc.signal(signal, SIG_IGN)
                let source = DispatchSource.makeSignalSource(signal: signal, queue: .global())
                source.setEventHandler { continuation.yield(signal) }
                source.resume()
                return source
            }
            continuation.onTermination = { _ in sources.forEach { $0.cancel() } }
        }
    }
}

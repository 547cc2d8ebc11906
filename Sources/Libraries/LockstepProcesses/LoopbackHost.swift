/// Returns a random address in 127.0.0.0/8, all of which is this host.
///
/// A cluster that listens there can use fixed ports. No other program is likely to have the same address, and outgoing connections take
/// their ports on 127.0.0.1.
package func randomLoopbackHost() -> String {
    "127" + (0..<3).map { _ in ".\(Int.random(in: 1...254))" }.joined()
}

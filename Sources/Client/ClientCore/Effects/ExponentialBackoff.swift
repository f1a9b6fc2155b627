package import Model

/// An exponential backoff that doubles from `initial` up to `maximum`. A jitter of up to 20 % in either direction keeps
/// clients that failed together from retrying together (KIP-580).
package struct ExponentialBackoff: Hashable, Sendable {
    let initial: Duration
    let maximum: Duration

    package init(initial: Duration, maximum: Duration) {
        self.initial = initial
        self.maximum = maximum
    }

    /// Returns the backoff after `failures` failed attempts. `failures` must be at least 1.
    package func delay(after failures: Int, using random: inout PRNG) -> Duration {
        precondition(failures > 0, "a backoff requires at least one failure")
        let doublings = min(failures - 1, 20)
        let whole = min(initial.inNanoseconds << Int64(doublings), maximum.inNanoseconds)
        let fifth = max(whole / 5, 1)
        return .nanoseconds(whole + Int64.random(in: -fifth...fifth, using: &random))
    }
}

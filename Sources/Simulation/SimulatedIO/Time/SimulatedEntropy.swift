internal import Model
public import Ports

/// A deterministic source of random numbers, derived from a seed.
public final class SimulatedEntropy: RandomSource, @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.
    private var random: PRNG

    public init(seed: UInt64) { random = PRNG(seed: seed) }

    public func next() -> UInt64 { random.next() }
}

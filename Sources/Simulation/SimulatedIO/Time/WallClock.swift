package import Model

/// The wall clock of a host. It can be skewed and can jump, so no safety property may depend on it.
public final class WallClock: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    /// How far this clock is ahead of the simulation's true time.
    public private(set) var skew = Duration.zero

    public init() {}

    /// Steps the clock so that it is `skew` ahead of the true time.
    public func set(aheadBy skew: Duration) { self.skew = skew }

    package func time(at world: VirtualTime) -> Timestamp {
        Timestamp(world.wallTime.rawValue + skew.inNanoseconds / 1_000_000)
    }
}

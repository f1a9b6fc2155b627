internal import CPlatform
public import Model

/// The monotonic clock and the wall clock. Event loops read them once per iteration, and other code uses the loop's
/// cached values.
public enum SystemClock {
    /// Reads CLOCK_MONOTONIC, which never goes backward and does not advance while the machine is suspended.
    public static func monotonic() -> Instant {
        Instant(nanoseconds: martlet_monotonic_nanoseconds())
    }

    /// Reads CLOCK_REALTIME, which can jump when the system time is set.
    public static func wall() -> Timestamp { Timestamp(martlet_wall_milliseconds()) }
}

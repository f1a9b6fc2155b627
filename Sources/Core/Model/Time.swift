/// A point on the monotonic clock, in nanoseconds since an arbitrary start. It is only compared, and never displayed.
public struct Instant: Hashable, Comparable, Sendable {
    public let nanoseconds: Int64

    @inlinable public init(nanoseconds: Int64) { self.nanoseconds = nanoseconds }
    @inlinable public static func < (a: Self, b: Self) -> Bool { a.nanoseconds < b.nanoseconds }
    /// Adds a duration, saturating on overflow, because an effectively infinite timeout is a valid setting.
    @inlinable
    public static func + (a: Self, b: Duration) -> Self {
        let length = b.inNanoseconds
        let (sum, isTooLarge) = a.nanoseconds.addingReportingOverflow(length)
        return Self(nanoseconds: isTooLarge ? (length < 0 ? .min : .max) : sum)
    }
    @inlinable
    public static func - (a: Self, b: Self) -> Duration {
        let (length, isTooLarge) = a.nanoseconds.subtractingReportingOverflow(b.nanoseconds)
        return .nanoseconds(isTooLarge ? (a < b ? .min : .max) : length)
    }
    @inlinable
    public static func - (a: Self, b: Duration) -> Self {
        let length = b.inNanoseconds
        let (difference, isTooLarge) = a.nanoseconds.subtractingReportingOverflow(length)
        return Self(nanoseconds: isTooLarge ? (length < 0 ? .max : .min) : difference)
    }

    public static let zero = Instant(nanoseconds: 0)
    /// The latest possible instant, used as a deadline that never expires.
    public static let distantFuture = Instant(nanoseconds: .max)
}

/// A point on the wall clock, in milliseconds since 1970, as used for Kafka record timestamps.
public struct Timestamp: Hashable, Comparable, Sendable, RawRepresentable {
    public let rawValue: Int64
    @inlinable public init(rawValue: Int64) { self.rawValue = rawValue }
    @inlinable public init(_ rawValue: Int64) { self.rawValue = rawValue }
    @inlinable public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
    /// Adds a duration, saturating on overflow, because durations come from requests and settings.
    @inlinable
    public static func + (a: Self, b: Duration) -> Self {
        let length = b.inMilliseconds
        let (sum, isTooLarge) = a.rawValue.addingReportingOverflow(length)
        return Self(isTooLarge ? (length < 0 ? .min : .max) : sum)
    }
    /// Returns the exact duration between two timestamps. It does not overflow, even for extreme timestamps from
    /// records.
    @inlinable
    public static func - (a: Self, b: Self) -> Duration {
        .milliseconds(a.rawValue) - .milliseconds(b.rawValue)
    }

    /// The value -1, which means "no timestamp".
    public static let none = Timestamp(-1)
}

extension Duration {
    /// The duration in whole nanoseconds, saturating at about 292 years.
    @inlinable
    public var inNanoseconds: Int64 {
        // Fast path: durations of up to nine seconds need only a 64-bit division.
        if let short = Int64(exactly: attoseconds) { return short / 1_000_000_000 }
        return Int64(clamping: attoseconds / 1_000_000_000)
    }

    /// The duration in whole milliseconds.
    @inlinable
    public var inMilliseconds: Int64 {
        if let short = Int64(exactly: attoseconds) { return short / 1_000_000_000_000_000 }
        return Int64(clamping: attoseconds / 1_000_000_000_000_000)
    }

    /// Returns the exponential backoff: this duration doubled `failures` times, capped at `most`.
    public func doubled(_ failures: Int, upTo most: Duration) -> Duration {
        let factor = 1 << min(failures, 20)
        // The comparison comes first, because the product of a large configured backoff can overflow.
        return self > most / factor ? most : self * factor
    }

    @inlinable public static func minutes(_ count: Int64) -> Duration { .seconds(count * 60) }
    @inlinable public static func hours(_ count: Int64) -> Duration { .seconds(count * 3600) }
}

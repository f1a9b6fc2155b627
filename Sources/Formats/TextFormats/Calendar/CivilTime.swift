public import Model

/// The date and the time of day of a timestamp in UTC. Like Unix time, it has no leap seconds.
public struct CivilTime: Hashable, Sendable {
    public let date: CivilDate
    /// The hour, from 0 to 23.
    public let hour: Int64
    public let minute: Int64
    public let second: Int64
    public let millisecond: Int64

    /// Splits a timestamp into its fields. Every timestamp is valid, including those before 1970.
    public init(_ time: Timestamp) {
        let (days, rest) = time.rawValue.flooredDivision(by: 86_400_000)
        date = CivilDate(daysSince1970: days)
        hour = rest / 3_600_000
        minute = rest / 60_000 % 60
        second = rest / 1_000 % 60
        millisecond = rest % 1_000
    }

    /// The time of day as `hh:mm:ss`.
    public var clockText: String {
        [hour, minute, second].map { $0.zeroPadded(to: 2) }.joined(separator: ":")
    }
}

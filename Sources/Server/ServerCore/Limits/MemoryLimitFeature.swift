public import Metadata

/// The feature with which a broker reports its memory limit in its registration (docs/design/requests.md).
///
/// The highest supported level is the limit of the broker process in MiB. The feature is never finalized, so Apache
/// Kafka stores it and otherwise ignores it.
public enum MemoryLimitFeature {
    public static let name = "martlet.memory.limit"

    /// Returns the levels that report a limit of `bytes`, or nil if the limit is 32 GiB or more.
    public static func levels(forLimit bytes: Int) -> ClosedRange<Int16>? {
        Int16(exactly: bytes >> 20).map { 0...$0 }
    }

    /// Returns the limit in bytes that `broker` has reported, or nil if the broker has reported no limit.
    public static func limit(of broker: BrokerRegistration) -> Int? {
        broker.features.first { $0.name == name }.map { Int($0.levels.upperBound) << 20 }
    }
}

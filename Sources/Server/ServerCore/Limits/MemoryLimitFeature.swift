public import Metadata

/// The encoding of a broker's memory limit as a supported feature in the broker's registration
/// (docs/design/requests.md).
///
/// The broker reports its limit in MiB as the maximum version of the feature. The cluster never finalizes this feature,
/// so an Apache Kafka controller stores the value and otherwise ignores it.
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

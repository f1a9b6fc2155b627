/// The feature with which a broker reports its memory limit in its registration (decision 0152).
///
/// The highest supported level is the limit of the broker process in MiB. The feature is never finalized, so Apache
/// Kafka stores it and otherwise ignores it.
package enum MemoryLimitFeature {
    package static let name = "martlet.memory.limit"

    /// Returns the levels that report a limit of `bytes`, or nil if the limit is 32 GiB or more.
    package static func levels(forLimit bytes: Int) -> ClosedRange<Int16>? {
        Int16(exactly: bytes >> 20).map { 0...$0 }
    }

    /// Returns the limit in bytes that `levels` reports.
    static func limit(of levels: ClosedRange<Int16>) -> Int { Int(levels.upperBound) << 20 }
}

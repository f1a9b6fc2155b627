internal import ConnectAPI

/// The required format of a connector's source partitions and offsets, for validating altered offsets (KIP-875).
struct StoredOffsetFormat {
    /// The keys of a source partition whose values are strings.
    let textKeys: [String]
    /// Whether a source partition has the key `partition`.
    let hasPartitionNumber: Bool
    /// The range of valid values for the `offset` entry of a source offset.
    let offsets: ClosedRange<Int64>

    func validateOffsetChanges(_ changes: [SourcePartition: SourceOffset?]) throws(ConnectError) {
        for case (let partition, let offset?) in changes {
            if let missing = textKeys.first(where: { partition[$0]?.string == nil }) {
                throw ConnectError(
                    .config,
                    "The source partition \(partition) must have a string named '\(missing)'.")
            }
            guard !hasPartitionNumber || partition["partition"]?.integer ?? -1 >= 0 else {
                throw ConnectError(
                    .config,
                    "The source partition \(partition) must have a non-negative integer named 'partition'."
                )
            }
            guard let number = offset["offset"]?.integer, offsets.contains(number) else {
                throw ConnectError(
                    .config,
                    "The source offset \(offset) must have the integer 'offset', from \(offsets.lowerBound) "
                        + "to \(offsets.upperBound).")
            }
        }
    }
}

package import Model

/// A transaction that has been open in a partition for longer than any coordinator allows (KIP-664).
package struct HangingTransaction: Hashable, Sendable {
    package let partition: TopicPartition
    /// The offset of the transaction's first record, which is the partition's last stable offset.
    package let startOffset: Offset
    /// The time for which the partition's current leader has observed the transaction.
    package let duration: Duration
}

/// A detector of hanging transactions in the partitions that a broker leads.
///
/// The detector measures with the broker's clock how long each partition's oldest transaction stays open. It does not
/// use record timestamps, because producers choose them. The measurement starts again after a change of leader.
package struct HangingTransactionDetector: Sendable {
    private typealias OpenTransactions = [TopicPartition: (startOffset: Offset, since: Instant)]

    /// The time that a coordinator may need to write the markers of a transaction that has timed out.
    private static let abortTimeMax = Duration.seconds(10)

    private var openByLoop: [Int: OpenTransactions] = [:]

    package init() {}

    /// Updates the detector with the open transactions of the event loop `index`. Each event loop calls this method
    /// once a second for its share of the partitions that the broker leads.
    ///
    /// - Parameter starts: For each partition, the first offset of the oldest open transaction.
    package mutating func record(
        _ starts: [(partition: TopicPartition, offset: Offset)], ofLoop index: Int, at now: Instant
    ) {
        let previous = openByLoop[index] ?? [:]
        var current: OpenTransactions = [:]
        for (partition, offset) in starts {
            let known = previous[partition].flatMap { $0.startOffset == offset ? $0.since : nil }
            current[partition] = (offset, known ?? now)
        }
        openByLoop[index] = current
    }

    /// Returns the hanging transactions, sorted by partition.
    ///
    /// - Parameter lifetimeMax: The longest time for which a transaction can be open before its coordinator begins to
    ///   abort the transaction.
    package func hangingTransactions(lifetimeMax: Duration, at now: Instant) -> [HangingTransaction]
    {
        openByLoop.values.flatMap { $0 }.map { partition, open in
            HangingTransaction(
                partition: partition, startOffset: open.startOffset, duration: now - open.since)
        }.filter { $0.duration > lifetimeMax + Self.abortTimeMax }.sorted {
            $0.partition < $1.partition
        }
    }
}

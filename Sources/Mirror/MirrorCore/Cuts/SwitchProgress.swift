package import Metadata
package import Model
internal import InternalRecords

/// The state machine that tracks a *switch*, which is a planned failover (`--switch`). It makes two decisions
/// (docs/design/mirror.md).
///
/// First, it decides when the mirror may make the source cluster's topics read-only. The transactions that were open at
/// the start of the switch must have ended by then. Otherwise, all producers would be blocked while the switch waits
/// for one long transaction.
///
/// Second, it decides when the mirror has copied all records, so that the switch can finish. Even a read-only log can
/// keep growing, because each rejected transactional write leads to an abort marker. The mirror might never catch up
/// with such a log. So once data batches have stopped arriving, the mirror reads the source's log end offsets and keeps
/// them as a fixed target.
package struct SwitchProgress {
    /// How long the mirror waits after the source cluster's topics have become read-only, before it reads their final
    /// log end offsets. The wait is needed because a Kafka broker reports a new config shortly before its logs apply
    /// that config.
    private static let fencePropagationDelay = Duration.seconds(1)
    /// How long a source topic must receive no new record before a switch assumes that the producers have stopped. This
    /// wait applies only if the topic could not be made read-only.
    private static let quietTime = Duration.seconds(5)

    /// The time since which the mirror has seen no new data in the source topics.
    ///
    /// The value is nil until the switch has finished making these topics read-only. If another data batch still
    /// arrives after that, the value is reset to the current time.
    private var quietSince: Instant?
    /// For each partition, the end offset of the last copied data batch at the time of the previous progress check. The
    /// next check compares these offsets with the current offsets to detect whether producers are still writing.
    private var dataEnds: [TopicPartition: Offset] = [:]
    /// For each partition, the offset up to which the mirror must copy before the switch can finish.
    ///
    /// The offset is the source partition's log end offset after the topic has become read-only. Abort markers can
    /// still extend a read-only log, but they do not raise this target. The dictionary is cleared if a source topic
    /// turns out to be writable or receives new data.
    private var sourceEnds: [TopicPartition: Offset] = [:]

    /// The source cluster's high watermark of each partition when the switch began.
    private var initialEnds: [TopicPartition: Offset] = [:]
    /// The partitions whose old transactions have all ended. A transaction is old if it was already open when the
    /// switch began, which means that it starts below the partition's offset in `initialEnds`.
    private var drainedPartitions: Set<TopicPartition> = []

    package init() {}

    /// Returns the partitions of `topics` that may still have a transaction that was open when the switch began. The
    /// caller must not make any topic read-only until this list is empty.
    package func undrainedPartitions(of topics: [MirroredTopic]) -> [TopicPartition] {
        topics.flatMap(\.partitionNames).filter { !drainedPartitions.contains($0) }
    }

    /// Records the source cluster's high watermarks, and the last stable offsets that were read after these high
    /// watermarks.
    package mutating func receive(
        highWatermarks: [TopicPartition: Offset], stableOffsets: [TopicPartition: Offset]
    ) {
        initialEnds.merge(highWatermarks) { min($0, $1) }
        for (partition, stable) in stableOffsets {
            if let end = initialEnds[partition], stable >= end {
                drainedPartitions.insert(partition)
            }
        }
    }

    /// Updates the state after a check of the source cluster's topic configs. `isFenced` is true if every topic that
    /// the switch must make read-only is read-only on all source brokers.
    package mutating func receive(isFenced: Bool, now: Instant) {
        if isFenced {
            quietSince = quietSince ?? now
        } else {
            (quietSince, sourceEnds) = (nil, [:])
        }
    }

    /// Returns true if the writes to the source cluster's topics have stopped for long enough to finish a switch.
    ///
    /// If the result is true, the caller must take two steps in this order:
    ///
    /// 1. Read the source cluster's log end offsets. The mirror must copy up to these offsets.
    /// 2. Compute a cut.
    package func isQuiet(_ topics: [MirroredTopic], now: Instant) -> Bool {
        let isWritable = topics.contains(where: \.state.areProducersStopped)
        let time = isWritable ? Self.quietTime : Self.fencePropagationDelay
        return quietSince.map { now - $0 >= time } ?? false
    }

    /// Records the source cluster's log end offsets. A switch needs these offsets instead of the high watermarks,
    /// because the high watermarks exclude batches that the source cluster has not replicated yet.
    package mutating func receive(logEnds: [TopicPartition: Offset]) {
        sourceEnds.merge(logEnds) { min($0, $1) }
    }

    /// Returns the reason why a switch of `topics` cannot finish yet, or nil if it can finish.
    ///
    /// - Parameter cut: The cut at which the switch would end the logs. The switch can finish only if all records of
    ///   `topics` are below this cut.
    package mutating func obstacle(
        to cut: MirrorCut, of topics: [MirroredTopic], now: Instant
    ) -> String? {
        let partitions = topics.flatMap(\.partitionNames)
        if let partition = partitions.first(where: { cut.dataEnds[$0] == nil }) {
            return "The switch waits until partition \(partition) has a current cut."
        }
        guard partitions.isEmpty || !cut.lacksGroups else {
            return
                "The switch waits until all partitions of the source's __consumer_offsets can be read."
        }
        let growing = partitions.first { dataEnds[$0] == nil || dataEnds[$0] != cut.dataEnds[$0] }
        dataEnds = [:]
        for partition in partitions { dataEnds[partition] = cut.dataEnds[partition] }
        if growing != nil { (quietSince, sourceEnds) = (quietSince.map { _ in now }, [:]) }
        if let partition = partitions.first(where: cut.partitionsWithOpenTransactions.contains) {
            return "The switch waits for an open transaction in \(partition) to end or to time out."
        }
        let incomplete = partitions.first { partition in
            guard let end = sourceEnds[partition] else { return true }
            return cut.partitions[partition]?.endOffset ?? -1 < end.rawValue
        }
        return (growing ?? incomplete).map {
            "The switch waits until the source receives no more records in \($0)."
                + (topics.contains(where: \.state.areProducersStopped)
                    ? " Stop the producers." : "")
        }
    }
}

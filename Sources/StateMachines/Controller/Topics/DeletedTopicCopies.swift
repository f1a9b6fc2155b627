internal import InternalRecords
internal import Metadata
internal import Model

/// The retained logs of a deleted topic, as its replicas have reported them. This type chooses the leader and the ISR
/// of each partition when the topic is undeleted (docs/design/replication.md).
struct DeletedTopicCopies {
    typealias Copy = DeletedTopicReport.PartitionCopy

    let layout: DeletedTopicLayout
    /// The latest report of each broker that has sent a report.
    private(set) var reports: [BrokerID: DeletedTopicReport.TopicCopies] = [:]
    /// The reported copies of each partition, in the order of the partition indexes.
    private var copies: [[BrokerID: Copy]]

    /// Returns nil if the topic's layout is malformed.
    init?(of topic: DeletedTopic) {
        guard let layout = topic.layout() else { return nil }
        self.layout = layout
        copies = Array(repeating: [:], count: layout.partitions.count)
        for broker in layout.brokers.map({ BrokerID($0.brokerID) }) {
            guard let report = topic.copies(of: broker) else { continue }
            reports[broker] = report
            for copy in report.partitions where copies.indices.contains(Int(copy.index)) {
                copies[Int(copy.index)][broker] = copy
            }
        }
    }

    /// The disk space that all reported copies take.
    var sizeBytes: Int64 { reports.values.reduce(0) { $0 &+ $1.sizeBytes } }

    /// The partitions of which no complete copy remains.
    var incompletePartitions: [Int32] {
        copies.indices.filter { completeReplicas(of: $0).isEmpty }.map { Int32($0) }
    }

    /// True if the topic had records and every replica has reported that it has no record left.
    var areAllGone: Bool {
        let ends = copies.flatMap { $0.values.map(\.endOffset) }
        return reports.count == layout.brokers.count && ends.contains(Copy.gone)
            && ends.allSatisfy { $0 == Copy.gone || $0 == 0 }
    }

    /// Returns the replicas that were in sync at the deletion and are not known to lack committed records. A replica
    /// that has not sent a report is included.
    func completeReplicas(of partition: Int) -> [BrokerID] {
        let committedEnd = copies[partition].values.map(\.highWatermark).max() ?? 0
        return layout.partitions[partition].inSyncReplicas.map { BrokerID($0) }.filter { broker in
            copies[partition][broker].map { $0.endOffset >= max(committedEnd, 0) } ?? true
        }
    }

    /// The replicas with which a partition is restored.
    struct Election {
        let leader: BrokerID
        /// The ISR that the partition gets when its deleted topic is restored. The ISR consists of the replicas that
        /// have the same log end as the leader and have applied every DeleteRecords request.
        let isr: [BrokerID]
        let leaderCopy: Copy
    }

    /// Elects the complete replica that has the longest log. Returns nil if no prepared broker has a complete copy.
    ///
    /// - Parameters:
    ///   - prepared: The active brokers that have put their logs in place for the current attempt.
    ///   - allowsDataLoss: If true, the longest incomplete or empty log is elected when no log is complete.
    func elect(in partition: Int, among prepared: Set<BrokerID>, allowsDataLoss: Bool) -> Election?
    {
        let replicas = layout.partitions[partition].replicas.map { BrokerID($0) }
        let available = replicas.compactMap { broker -> (broker: BrokerID, copy: Copy)? in
            guard prepared.contains(broker), let copy = copies[partition][broker],
                copy.endOffset != Copy.unavailable
            else { return nil }
            return (broker, copy)
        }
        let complete = completeReplicas(of: partition)
        var candidates = available.filter { complete.contains($0.broker) }
        if candidates.isEmpty, allowsDataLoss { candidates = available }
        func length(_ copy: Copy) -> (Int32, Int64) { (copy.lastEpoch, max(copy.endOffset, 0)) }
        guard let longest = candidates.max(by: { length($0.copy) < length($1.copy) }) else {
            return nil
        }
        let identical = available.filter { length($0.copy) == length(longest.copy) }
        // A high watermark does not advance below `min.insync.replicas`, so an incomplete ISR starts with the highest.
        // A copy that has missed a DeleteRecords request must not lead, because the deleted records would return.
        func rank(_ copy: Copy) -> (Int64, Int64) {
            (copy.startOffset, identical.count == replicas.count ? 0 : copy.highWatermark)
        }
        let leader = identical.max(by: { rank($0.copy) < rank($1.copy) }) ?? longest
        // A replica that has missed a DeleteRecords request must stay out of the ISR, because it could later become
        // leader and serve deleted records. The ISR therefore accepts only two kinds of replicas:
        //
        // - A replica that has the same log start offset as the leader.
        // - A replica that was in sync when the topic was deleted. Such a replica has applied every acknowledged
        //   DeleteRecords request, so a different log start offset can only come from retention.
        let isr = identical.filter {
            complete.contains($0.broker) || $0.copy.startOffset == leader.copy.startOffset
        }
        return Election(leader: leader.broker, isr: isr.map(\.broker), leaderCopy: leader.copy)
    }
}

package import BackupCore
package import InternalRecords
package import Model

/// The progress of the mirror in copying one partition. The mirror's coordinator uses this progress to choose the
/// partition's cut.
package struct CopyProgress {
    /// A partition counts as lagging if its copy is at least this far behind the source cluster.
    ///
    /// Before the mirror's coordinator chooses a cut, it waits briefly for the copies to catch up. It does not wait for
    /// a lagging partition, because that would delay the cut of all other partitions.
    package static let lagMax = Duration.seconds(2)

    /// A version number for the readings of the source partition. The number increases whenever the earlier readings
    /// become unusable, for example after a compaction of the source log.
    ///
    /// The value is nil while the mirror cannot use any reading of the partition, for example because copying has
    /// failed (see `PartitionCopy.generation`).
    let generation: Int64?
    let position: Offset
    /// The offset below which the destination has committed the copied batches.
    let committedEnd: Offset
    let maxProducerID: Int64
    let transactions: [TransactionPart]
    let dataEnd: Offset
    let isLagging: Bool
    /// The transactional producers that have written to the copied part of the log.
    let producers: Set<ProducerID>
    /// Maps each transactional producer to the topics whose consumer offsets it has committed. The dictionary is filled
    /// only for partitions of `__consumer_offsets`.
    private(set) var inputTopics: [ProducerID: Set<Identifier>] = [:]

    /// Creates the progress for one partition of the source cluster's `__consumer_offsets`. The mirror only reads that
    /// topic and does not write it to a local log, so the progress is the mirror's read position.
    package init(_ copy: PartitionCopy, now: Timestamp) {
        (generation, position, committedEnd) = (copy.generation, copy.position, copy.position)
        (maxProducerID, transactions, dataEnd) = (
            copy.maxProducerID.rawValue, copy.transactions, copy.dataEnd
        )
        isLagging = now - copy.caughtUpTime >= Self.lagMax
        (producers, inputTopics) = (Set(copy.inputTopics.keys), copy.inputTopics)
    }

    package init(_ report: ClusterMirrorReport.Partition) {
        generation = report.generation < 0 ? nil : report.generation
        (position, committedEnd) = (Offset(report.logEndOffset), Offset(report.highWatermark))
        (maxProducerID, dataEnd) = (report.maxProducerID, Offset(report.dataEndOffset))
        isLagging = report.lagMs >= Self.lagMax.inMilliseconds
        transactions = report.runs.map { reported in
            let end = max(reported.firstOffset, reported.endOffset)
            var transaction = TransactionPart(
                of: ProducerID(reported.producerID), epoch: reported.producerEpoch,
                offsets: Offset(reported.firstOffset)..<Offset(end))
            transaction.markerOffset =
                reported.markerOffset < 0 ? nil : Offset(reported.markerOffset)
            transaction.isCommitted = reported.isCommitted
            return transaction
        }
        producers = Set(
            report.producers.map { ProducerID($0.producerID) } + transactions.map(\.producerID))
    }
}

extension ClusterMirrorReport.Run {
    package init(_ transaction: TransactionPart) {
        self.init(
            producerID: transaction.producerID.rawValue, producerEpoch: transaction.producerEpoch,
            firstOffset: transaction.offsets.lowerBound.rawValue,
            endOffset: transaction.offsets.upperBound.rawValue,
            markerOffset: transaction.markerOffset?.rawValue ?? -1,
            isCommitted: transaction.isCommitted)
    }
}

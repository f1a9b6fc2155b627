package import Model

/// The search for a consistent cut through all logs. A cut is an end offset for each log. The cut is consistent if it
/// contains each transaction either in all partitions or in no partition. docs/design/backup.md has the proof of the
/// algorithm.
///
/// The algorithm uses three terms:
///
/// - A *reading* lists the high watermark of every log. Each reading ends before the next reading starts.
/// - A producer has *no pending markers* if its transaction coordinator is not writing transaction markers for it. The
///   coordinators are queried between each two readings.
/// - A *part* of a transaction (`TransactionPart`) consists of the batches that the transaction wrote to one partition.
///
/// The cut starts at the high watermarks of the first reading, and grows until these rules hold:
///
/// 1. A committed part whose marker is inside the cut is included.
/// 2. If a part is included, every other committed part of the same producer is included too, unless that other part
///    provably belongs to a later transaction.
/// 3. If an included part commits group offsets, the records and transactions before these offsets are included too.
/// 4. The cut contains all batches of an included part.
///
/// Transaction markers do not identify their transaction, so rule 2 may include more parts than are necessary.
package struct ConsistentCut {
    /// The data of one log from which the consistent cut is computed: the log's high watermarks and transactions.
    /// `transactions` contains the transactions that are still open at the end of the copied batches. It also contains
    /// the transactions that ended after the first reading of the high watermarks began.
    package struct Log {
        let partition: TopicPartition
        /// The high watermarks of all logs are read several times. This array has the values for this log, oldest
        /// first. The log has been copied up to the last value.
        let highWatermarks: [Offset]
        let transactions: [TransactionPart]

        package init(
            partition: TopicPartition, highWatermarks: [Offset], transactions: [TransactionPart]
        ) {
            (self.partition, self.highWatermarks, self.transactions) = (
                partition, highWatermarks, transactions
            )
        }

        /// Returns the index of the first high watermark that is above `offset`. Returns the number of high watermarks
        /// if none is above `offset`, or if `offset` is nil.
        func firstReading(above offset: Offset?) -> Int {
            offset.flatMap { offset in highWatermarks.firstIndex { offset < $0 } }
                ?? highWatermarks.count
        }
    }

    /// The error that identifies a transaction for which the search cannot determine yet whether the consistent cut
    /// must include it. Further readings of the high watermarks may allow a decision.
    package struct Undecided: Error, Hashable {
        package let partition: TopicPartition
        package let producerID: ProducerID
    }

    private struct PartIndex: Hashable {
        let log: Int
        let part: Int
    }

    /// The end offset (exclusive) of the cut in each log.
    package private(set) var ends: [Offset]
    private let logs: [Log]
    /// The high watermarks of all logs are read several times. For each interval between two such readings, this array
    /// has the producers whose transaction coordinator was not writing commit or abort markers.
    private let producersWithoutPendingMarkers: [Set<ProducerID>]
    private var partsByProducer: [ProducerID: [PartIndex]] = [:]
    private var logsByPartition: [TopicPartition: Int] = [:]
    private var included: Set<PartIndex> = []
    /// The work list of the search for consistent end offsets. Each element is a transaction in one partition that the
    /// search has decided to include. `applyRules(to:)` must still find the batches in other partitions that have to be
    /// included with that transaction.
    private var pending: [PartIndex] = []

    /// Computes an end offset for each log, so that each transaction is either complete or absent.
    ///
    /// - Parameter producersWithoutPendingMarkers: For each interval between two readings of the high watermarks, the
    ///   producers for which no transaction marker was being written. There must be at least one interval.
    package init(of logs: [Log], producersWithoutPendingMarkers: [Set<ProducerID>])
        throws(Undecided)
    {
        self.logs = logs
        self.producersWithoutPendingMarkers = producersWithoutPendingMarkers
        ends = logs.map { _ in .zero }
        for (log, entry) in logs.enumerated() {
            logsByPartition[entry.partition] = log
            for (part, found) in entry.transactions.enumerated() {
                partsByProducer[found.producerID, default: []].append(
                    PartIndex(log: log, part: part))
            }
        }
        for log in logs.indices { extend(log, to: logs[log].highWatermarks[0]) }
        // When the high watermarks were first read, a transaction's commit marker may have been written to some of its
        // partitions but not to all. The end offsets must not split such a transaction, so include all batches that may
        // belong to it.
        for producer in partsByProducer.keys.sorted() {
            for index in partsByProducer[producer] ?? [] where !isLater(index, thanMarkerIn: 0) {
                try require(index)
            }
        }
        while let index = pending.popLast() { try applyRules(to: index) }
    }

    /// Returns the committed transactions of one log that the cut includes. `log` is the index of the log.
    package func includedTransactions(of log: Int) -> [TransactionPart] {
        logs[log].transactions.indices.filter { included.contains(PartIndex(log: log, part: $0)) }
            .map { logs[log].transactions[$0] }
    }

    /// Returns the commit and abort markers that a restore must append to a log. The result has one marker for each
    /// transaction that is still open at the end offset that was chosen for the log.
    func markers(of log: Int) -> [LogCut.Marker] {
        logs[log].transactions.enumerated().compactMap { index, part in
            guard part.offsets.lowerBound < ends[log], part.markerOffset ?? ends[log] >= ends[log]
            else { return nil }
            return LogCut.Marker(
                producerID: part.producerID, producerEpoch: part.producerEpoch,
                isCommit: included.contains(PartIndex(log: log, part: index)))
        }
    }

    private subscript(index: PartIndex) -> TransactionPart {
        logs[index.log].transactions[index.part]
    }

    private mutating func applyRules(to index: PartIndex) throws(Undecided) {
        let part = self[index]
        let reading = logs[index.log].firstReading(above: part.markerOffset)
        // The high watermarks of all logs are read several times. `reading` is the index of the first reading in which
        // this transaction's commit marker is below the high watermark. In other logs, the high watermarks of that
        // reading may not cover all batches of the transaction yet. Only the next reading is certain to cover all
        // batches, so throw if there is no next reading.
        guard reading < producersWithoutPendingMarkers.count else { throw undecided(index) }
        extend(index.log, to: part.offsets.upperBound)
        for other in partsByProducer[part.producerID] ?? [] where !included.contains(other) {
            let followsInLog =
                other.log == index.log && self[other].offsets.lowerBound > part.offsets.lowerBound
            if followsInLog || self[other].producerEpoch > part.producerEpoch { continue }
            if !isLater(other, thanMarkerIn: reading) { try require(other) }
        }
        for commit in part.commits {
            guard let offset = commit.value?.offset,
                let input = logsByPartition[commit.key.partition]
            else { continue }
            includeInput(of: input, before: offset, visibleIn: reading + 1)
        }
    }

    /// Returns true if the batches at `index` are certain to belong to a later transaction than another marker of the
    /// same producer. The high watermarks of all logs are read several times, and `reading` is the index of a reading
    /// in which that other marker was already below the high watermark.
    private func isLater(_ index: PartIndex, thanMarkerIn reading: Int) -> Bool {
        let (log, part) = (logs[index.log], self[index])
        // The high watermarks of all logs are read several times, and reading number `reading` has seen a marker of the
        // earlier transaction. A coordinator writes markers only after all batches of the transaction are below the
        // high watermarks, so reading number `reading + 1` covers all these batches. A batch that first appears in an
        // even later reading must belong to a later transaction.
        if log.firstReading(above: part.offsets.lowerBound) > reading + 1 { return true }
        // The earlier transaction had started to write its markers when the high watermarks were read at index
        // `reading`. Find the first later interval in which the coordinator was writing no markers for this producer.
        // By then, all markers of the earlier transaction were written, so the next high watermarks cover these
        // markers. If these high watermarks do not cover the marker of `part`, then `part` belongs to a later
        // transaction.
        let next = (reading..<producersWithoutPendingMarkers.count).first {
            producersWithoutPendingMarkers[$0].contains(part.producerID)
        }
        return next.map { log.firstReading(above: part.markerOffset) > $0 + 1 } ?? false
    }

    /// Raises the end offset of an input partition of a transactional application, so that the result includes the
    /// records that the application has consumed. `offset` is the offset that the application has committed.
    ///
    /// The high watermarks are read several times. The application cannot have consumed beyond the high watermark at
    /// the index `reading`, so that high watermark limits the new end offset.
    private mutating func includeInput(of log: Int, before offset: Offset, visibleIn reading: Int) {
        let end = min(offset, logs[log].highWatermarks[reading])
        extend(log, to: end)
        for (index, part) in logs[log].transactions.enumerated()
        where part.offsets.lowerBound < end
            && logs[log].firstReading(above: part.markerOffset) <= reading
        {
            includeIfCommitted(PartIndex(log: log, part: index))
        }
    }

    private mutating func extend(_ log: Int, to end: Offset) {
        guard end > ends[log] else { return }
        ends[log] = end
        for (index, part) in logs[log].transactions.enumerated()
        where part.markerOffset ?? end < end {
            includeIfCommitted(PartIndex(log: log, part: index))
        }
    }

    /// Includes the transactional batches at `index` in the result if their transaction was committed. The caller
    /// passes batches that may belong to a transaction that is already included in another partition. Throws if the
    /// batches have no commit or abort marker yet.
    private mutating func require(_ index: PartIndex) throws(Undecided) {
        guard self[index].markerOffset != nil else { throw undecided(index) }
        includeIfCommitted(index)
    }

    private mutating func includeIfCommitted(_ index: PartIndex) {
        if self[index].isCommitted, included.insert(index).inserted { pending.append(index) }
    }

    private func undecided(_ index: PartIndex) -> Undecided {
        Undecided(partition: logs[index.log].partition, producerID: self[index].producerID)
    }
}

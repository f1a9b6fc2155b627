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
        /// The log's high watermark at each reading, oldest first. The log has been copied up to the last of these high
        /// watermarks.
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
    /// For each interval between two readings of the high watermarks, the producers for which no transaction marker was
    /// being written.
    private let producersWithoutPendingMarkers: [Set<ProducerID>]
    private var partsByProducer: [ProducerID: [PartIndex]] = [:]
    private var logsByPartition: [TopicPartition: Int] = [:]
    private var included: Set<PartIndex> = []
    /// The transactions that have been included in the cut, and whose effect on the other logs `applyRules(to:)` has
    /// not examined yet.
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
        // When the high watermarks were first read, a transaction may have had its marker in one log but not yet in
        // another log. Include all batches that may belong to such a transaction.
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

    /// Returns the commit and abort markers that a restore must append to a log, for the transactions that are open at
    /// the cut's end offset.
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
        // The high watermarks of all logs are read several times. `reading` is the first reading in which this
        // transaction's marker is below the high watermark. That reading may have missed batches of the transaction in
        // other logs. Only the next reading is certain to cover all batches, so throw if there is no next reading.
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
        // All batches of a transaction are below the high watermarks before the transaction's first marker is written.
        // These batches are therefore visible at the latest in the reading of the high watermarks after `reading`.
        // Batches that first appear in an even later reading belong to a later transaction.
        if log.firstReading(above: part.offsets.lowerBound) > reading + 1 { return true }
        // Find the first interval after `reading` in which the coordinator was writing no markers for this producer.
        // All markers of the earlier transaction are below the high watermarks that were read after that interval. A
        // marker that is not below these high watermarks therefore belongs to a later transaction.
        let next = (reading..<producersWithoutPendingMarkers.count).first {
            producersWithoutPendingMarkers[$0].contains(part.producerID)
        }
        return next.map { log.firstReading(above: part.markerOffset) > $0 + 1 } ?? false
    }

    /// Extends the cut of a partition that a transactional application has consumed, so that the cut includes the
    /// records before the application's committed `offset`. The high watermarks are read several times, and `reading`
    /// is the index of one reading. The application cannot have consumed beyond the high watermark of that reading.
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

    /// Includes a producer's batches in the cut if they were committed, because they may belong to a transaction that
    /// the cut already includes. Throws if the transaction of these batches is still open.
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

package import Model

/// The search for a consistent cut through all logs. A cut is an end offset for each log. The cut is consistent if it
/// contains each transaction either in all partitions or in no partition. docs/design/backup.md has the proof of the
/// algorithm.
///
/// The algorithm uses three terms:
///
/// - A *reading* is one round of requests for the high watermarks of all logs. Readings do not overlap in time.
/// - A producer has *no pending markers* if its transaction coordinator is not writing transaction markers for it. The
///   backup requests this state from the coordinators between consecutive readings.
/// - A *part* of a transaction (`TransactionPart`) consists of the batches that the transaction wrote to one partition.
///
/// The cut starts at the high watermarks of the first reading. The search then selects the parts that the cut must
/// include, and raises the end offsets, until these rules hold:
///
/// 1. If the commit marker of a part is below the cut's end offset, the part is included.
/// 2. If a part is included, every other committed part of the same producer is included too, unless that other part
/// provably belongs to a later transaction.
/// 3. If an included part commits group offsets, the records and transactions before these offsets are included too.
/// 4. All batches of an included part are below the cut's end offset.
///
/// Transaction markers do not identify their transaction, so rule 2 may include more parts than are necessary.
package struct ConsistentCut {
    /// The high watermarks and the transactions of one log, which are the input for choosing consistent end offsets.
    ///
    /// `transactions` contains every transaction that is still open at the end of the log's copy. It also contains
    /// every transaction that has ended since the caller began to collect the values in `highWatermarks`.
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

    /// The error that is thrown if it is still unknown whether a transaction belongs in the cut (the end offsets that
    /// split no transaction). Reading the high watermarks again may provide the missing information.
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
    /// One set of producers for each interval between two consecutive readings of the high watermarks. A producer is in
    /// the set if no commit or abort marker was being written for that producer in the interval.
    private let producersWithoutPendingMarkers: [Set<ProducerID>]
    private var partsByProducer: [ProducerID: [PartIndex]] = [:]
    private var logsByPartition: [TopicPartition: Int] = [:]
    private var included: Set<PartIndex> = []
    /// The transaction parts that `applyRules(to:)` has not processed yet. A part consists of the batches that one
    /// transaction wrote to one partition. Each listed part must lie below the end offsets, so `applyRules(to:)` must
    /// find and include the transaction's parts in the other partitions too.
    private var pending: [PartIndex] = []

    /// Computes an end offset for each log, so that each transaction is either complete or absent.
    ///
    /// - Parameter producersWithoutPendingMarkers: The caller reads the high watermarks at least twice, and queries the
    ///   transaction coordinators between consecutive reads. This array has one set for each round of queries. The set
    ///   contains the producers whose coordinator was not writing commit or abort markers for them.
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
        // So far, each log ends at the high watermark that was read first. At that time, a transaction may have had its
        // commit marker in only some of its partitions. To avoid splitting such a transaction, extend the logs' end
        // offsets to include all batches that may belong to the transaction.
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
        // The backup reads the high watermarks of all logs in several rounds. `reading` is the index of the first round
        // in which this log's high watermark was above the transaction's commit marker.
        //
        // In that round, the high watermarks of the other logs may still have been below some batches of the
        // transaction. Only the following round is certain to include all these batches. Throw if there is no following
        // round.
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

    /// Compares two transactions of the same producer. Returns true if the batches at `index` are certain to belong to
    /// a later transaction than the one that the caller is examining.
    ///
    /// - Parameter reading: The backup reads the high watermarks of all logs in several rounds. This is the index of a
    ///   round in which a marker of the caller's transaction was already below the high watermark.
    private func isLater(_ index: PartIndex, thanMarkerIn reading: Int) -> Bool {
        let (log, part) = (logs[index.log], self[index])
        // The high watermarks in round `reading` already covered a marker of one of this producer's transactions. A
        // coordinator writes markers only after all batches of the transaction are below the high watermarks, so round
        // `reading + 1` covers that whole transaction. A batch that first appears after that round must therefore
        // belong to a later transaction.
        if log.firstReading(above: part.offsets.lowerBound) > reading + 1 { return true }
        // The coordinator had started to write the markers of the caller's transaction by round `reading`. Find the
        // first time after that round at which the coordinator was writing no markers for this producer. The caller's
        // transaction had all its markers by then, so the next round of high watermarks covers these markers. If that
        // round does not cover the marker of `part`, then `part` belongs to a later transaction.
        let next = (reading..<producersWithoutPendingMarkers.count).first {
            producersWithoutPendingMarkers[$0].contains(part.producerID)
        }
        return next.map { log.firstReading(above: part.markerOffset) > $0 + 1 } ?? false
    }

    /// Raises the end offset of a partition that a transactional application consumes, so that the result includes the
    /// consumed records.
    ///
    /// - Parameter offset: The consumer offset that the application has committed.
    /// - Parameter reading: An index into the partition's `highWatermarks`, which were read at successive times. The
    ///   selected high watermark limits the new end offset, because the application cannot have consumed beyond that
    ///   high watermark.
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

    /// Makes the end offsets include the transactional batches at `index`, if these batches were committed. Call this
    /// method for batches whose transaction may already be included in another partition, so that the end offsets do
    /// not split that transaction. Throws if the batches have no commit or abort marker yet.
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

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
    /// The high watermarks and the transactions of one log. `ConsistentCut` uses them to choose end offsets that split
    /// no transaction.
    ///
    /// `transactions` contains every transaction that is still open at the offset up to which the log has been copied.
    /// It also contains every transaction that has ended since the caller began to read the high watermarks.
    package struct Log {
        let partition: TopicPartition
        /// Successive values of this log's high watermark, oldest first. To choose the end offsets, the caller reads
        /// the high watermarks of all logs several times. The caller has copied this log up to the last value.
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
    /// The results of querying the transaction coordinators, with one set for each round of queries. A set contains the
    /// producers for which the coordinator was not writing commit or abort markers at that time. Each round of queries
    /// runs between two reads of the high watermarks.
    private let producersWithoutPendingMarkers: [Set<ProducerID>]
    private var partsByProducer: [ProducerID: [PartIndex]] = [:]
    private var logsByPartition: [TopicPartition: Int] = [:]
    private var included: Set<PartIndex> = []
    /// The work list of `applyRules(to:)`. Each element is a transaction part, which consists of the batches that one
    /// transaction wrote to one partition. These parts are already included in the result. `applyRules(to:)` still has
    /// to include the other parts of the same transactions.
    private var pending: [PartIndex] = []

    /// Computes an end offset for each log, so that each transaction is either complete or absent.
    ///
    /// The caller must have read the high watermarks at least twice. Between every two reads, it must have queried the
    /// transaction coordinators.
    ///
    /// - Parameter producersWithoutPendingMarkers: One set of producers for each round of coordinator queries. A
    ///   producer is in the set if no commit or abort marker was being written for that producer.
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
        // Each log now ends at the oldest value in its `highWatermarks`. When these values were read, a transaction may
        // have had its commit marker in only some of its partitions. To avoid splitting such a transaction, raise the
        // end offsets so that they include all batches that may belong to the transaction.
        for producer in partsByProducer.keys.sorted() {
            for index in partsByProducer[producer] ?? [] where !isLater(index, thanMarkerIn: 0) {
                try require(index)
            }
        }
        while let index = pending.popLast() { try applyRules(to: index) }
    }

    /// Returns the transactions of one log that a restore treats as committed. `log` is the index of the log.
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
        // That round may have read the other logs too early to cover all batches of the transaction. Only the next
        // round is certain to cover all batches, so throw if the next round has not happened yet.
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

    /// Returns true if the batches at `index` certainly belong to a later transaction than a reference transaction of
    /// the same producer. The parameter `reading` describes the reference transaction.
    ///
    /// - Parameter reading: The index of a round in which the backup read the high watermarks of all logs. In that
    ///   round, a marker of the reference transaction (the caller's transaction) was already below the high watermark.
    private func isLater(_ index: PartIndex, thanMarkerIn reading: Int) -> Bool {
        let (log, part) = (logs[index.log], self[index])
        // In round `reading`, a marker of the reference transaction was already below the high watermark. A coordinator
        // writes markers only after all batches of the transaction are below the high watermarks. All these batches
        // were therefore below the high watermarks in round `reading + 1`. If a batch was not yet below the high
        // watermark in round `reading + 1`, the batch belongs to a later transaction.
        if log.firstReading(above: part.offsets.lowerBound) > reading + 1 { return true }
        // By round `reading`, the coordinator had started to write the markers of the reference transaction. Find the
        // first later query at which the coordinator was writing no markers for this producer. At that time, all
        // markers of the reference transaction had been written, so they are below the high watermarks of the next
        // round. If the marker of `part` is not below the high watermark of that next round, `part` belongs to a later
        // transaction.
        let next = (reading..<producersWithoutPendingMarkers.count).first {
            producersWithoutPendingMarkers[$0].contains(part.producerID)
        }
        return next.map { log.firstReading(above: part.markerOffset) > $0 + 1 } ?? false
    }

    /// Raises the end offset that was chosen for an input partition of a transactional application. The backup or
    /// mirror then includes the records that the application has consumed.
    ///
    /// - Parameter offset: The consumer offset that the application has committed.
    /// - Parameter reading: An index into the partition's `highWatermarks`. The application cannot have consumed beyond
    ///   the high watermark at this index, so this method raises the end offset at most to that high watermark.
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

    /// Includes one transaction's batches in one partition in the result, if the transaction was committed. `index`
    /// identifies the batches.
    ///
    /// Call this method if the result may already include the same transaction in another partition, because the result
    /// must not split a transaction. Throws if the batches have no commit or abort marker yet.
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

package import Model

/// Computes an end offset for each log, so that every transaction is either included completely or not at all. Such a
/// set of end offsets is called a consistent *cut*. docs/design/backup.md has the proof of the algorithm.
///
/// The input is a series of *readings*, which are taken one after the other. Each reading has the high watermarks of
/// all logs. Between two readings, the backup queries the transaction coordinators for the producers that have no
/// transaction markers in flight. The responses help to determine where one transaction of a producer ends and the next
/// begins.
///
/// The algorithm works on *parts* (`TransactionPart`). A part is the set of batches that one transaction wrote to one
/// partition. At first, the end offsets are the high watermarks of the first reading. The algorithm then includes parts
/// and raises the end offsets until these rules hold:
///
/// 1. If a part's commit marker is below the end offset of its log, the part is included.
/// 2. If a part is included, the other parts of its transaction are included too.
/// 3. If an included part commits a consumer group's offset for a partition, that partition's records and transactions
/// below the committed offset are included too.
/// 4. All batches of an included part are below the end offset of their log.
///
/// Rule 2 cannot be applied exactly, because a transaction marker identifies only the producer and not the transaction.
/// To be safe, the algorithm includes all committed parts of that producer, except for the parts that provably belong
/// to one of its later transactions.
package struct ConsistentCut {
    /// The high watermarks and the transactions of one log.
    ///
    /// `highWatermarks` has the log's readings. `transactions` must contain:
    ///
    /// - Every transaction that has ended between the first and the last of these high watermarks.
    /// - Every transaction that is still open at the last high watermark.
    package struct Log {
        let partition: TopicPartition
        /// Successive readings of this log's high watermark, oldest first. The backup or mirror has copied the log up
        /// to the last of these offsets.
        let highWatermarks: [Offset]
        let transactions: [TransactionPart]

        package init(
            partition: TopicPartition, highWatermarks: [Offset], transactions: [TransactionPart]
        ) {
            (self.partition, self.highWatermarks, self.transactions) = (
                partition, highWatermarks, transactions
            )
        }

        /// Returns the index of the first reading above `offset`. Returns `highWatermarks.count` if there is no such
        /// reading, or if `offset` is nil.
        func firstReading(above offset: Offset?) -> Int {
            offset.flatMap { offset in highWatermarks.firstIndex { offset < $0 } }
                ?? highWatermarks.count
        }
    }

    /// The error that is thrown if the algorithm cannot yet decide whether the cut should include a transaction.
    /// Another reading may provide the missing information.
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
    /// The producers for which no transaction coordinator was writing a commit or abort marker.
    ///
    /// The backup queries the coordinators after each reading except the last. The set at index `i` holds the
    /// coordinators' responses after reading `i`.
    private let producersWithoutPendingMarkers: [Set<ProducerID>]
    private var partsByProducer: [ProducerID: [PartIndex]] = [:]
    private var logsByPartition: [TopicPartition: Int] = [:]
    private var included: Set<PartIndex> = []
    /// The work list of `applyRules(to:)`. Each element identifies a part that is already in `included`. To keep the
    /// transaction atomic, `applyRules(to:)` must still include the transaction's other parts.
    private var pending: [PartIndex] = []

    /// Computes the cut of the logs.
    ///
    /// The caller must have taken at least two readings, and must have queried the transaction coordinators after each
    /// reading except the last.
    ///
    /// - Parameter producersWithoutPendingMarkers: One set for each of these queries. A producer is in the set if no
    ///   commit or abort marker was being written for it at the time of the query.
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
        // Include the transactions that the initial end offsets may have split. These offsets are the first reading. A
        // transaction is split if only some of its partitions had its commit marker at that time.
        //
        // A commit marker identifies only the producer, so it does not show which parts in other partitions belong to
        // the same transaction. To be safe, include all committed parts of every producer. Leave out a part only if
        // `isLater` proves that its transaction is too recent to have a marker below the initial end offsets.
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

    /// Returns the commit and abort markers that a restore must append to a log. The restored log ends at the offset
    /// `ends[log]`. Each transaction that is still open at that offset gets one marker.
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
        // `reading` is the first reading that saw the transaction's commit marker in this log.
        //
        // A reading does not query all logs at the same instant, so it may have missed the transaction's part in
        // another log. Only `reading + 1` is certain to cover all parts. Throw `Undecided` if that reading has not been
        // taken yet.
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

    /// Returns true if the part at `index` certainly belongs to a later transaction than a given commit or abort marker
    /// of the same producer.
    ///
    /// This method infers the order of the transactions from the readings in which their batches and markers first
    /// appeared below the high watermarks.
    ///
    /// - Parameter reading: The number of a reading in which the given marker was below its log's high watermark.
    private func isLater(_ index: PartIndex, thanMarkerIn reading: Int) -> Bool {
        let (log, part) = (logs[index.log], self[index])
        // Check whether `part` was written too late to belong to T, the transaction of the given marker.
        //
        // The marker of T was visible in `reading`. A marker is written only after all batches of its transaction are
        // below the high watermarks. So all batches of T were visible by `reading + 1`. A batch that first appeared
        // after that reading belongs to a later transaction.
        if log.firstReading(above: part.offsets.lowerBound) > reading + 1 { return true }
        // The second test uses the commit or abort marker that ends `part`:
        //
        // 1. In `reading`, one marker of some transaction T of this producer was visible.
        // 2. After reading `next`, the transaction coordinator had no markers left to write for this producer.
        // 3. Reading `next + 1` must therefore have seen all markers of T.
        //
        // If reading `next + 1` did not see the marker of `part`, then `part` belongs to a later transaction than T.
        let next = (reading..<producersWithoutPendingMarkers.count).first {
            producersWithoutPendingMarkers[$0].contains(part.producerID)
        }
        return next.map { log.firstReading(above: part.markerOffset) > $0 + 1 } ?? false
    }

    /// Extends the restore point to include the records that a consume-transform-produce transaction has consumed. If
    /// other committed transactions produced these records, the method includes these transactions too.
    ///
    /// - Parameter log: The index of the input partition in `logs`.
    /// - Parameter offset: The consumer offset that the transaction has committed for the input partition.
    /// - Parameter reading: The index of a reading that is an upper bound for the consumed offsets. This method ignores
    ///   later records.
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

    /// Includes the part at `index` in the cut. Does nothing if the transaction was aborted.
    ///
    /// The cut must not split a transaction. Call this method whenever the cut might already include another part of
    /// the same transaction.
    ///
    /// - Throws: `Undecided` if the transaction has no commit or abort marker in this partition yet.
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

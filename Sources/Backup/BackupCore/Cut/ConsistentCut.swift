package import Model

/// Computes an end offset for each log, so that every transaction is either included completely or not at all. Such a
/// set of end offsets is called a consistent *cut*. docs/design/backup.md has the proof of the algorithm.
///
/// The backup collects the input in several rounds, one after the other. Each round reads the high watermarks of all
/// logs. Between two rounds, the backup queries the transaction coordinators for the producers that have no transaction
/// markers in flight. The responses help to determine where one transaction of a producer ends and the next begins.
///
/// The algorithm works on *parts* (`TransactionPart`). A part is the set of batches that one transaction wrote to one
/// partition. At first, the end offsets are the high watermarks of the first round. The algorithm then includes parts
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
    /// The high watermarks and the transactions of one log. `ConsistentCut` uses this input to choose end offsets that
    /// split no transaction.
    ///
    /// `highWatermarks` has several successive readings of the log's high watermark. `transactions` must contain:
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

        /// Returns the index of the first value above `offset` in `highWatermarks`, which holds successive readings of
        /// the partition's high watermark. Returns `highWatermarks.count` if there is no such value, or if `offset` is
        /// nil.
        func firstReading(above offset: Offset?) -> Int {
            offset.flatMap { offset in highWatermarks.firstIndex { offset < $0 } }
                ?? highWatermarks.count
        }
    }

    /// The error that is thrown if the algorithm cannot yet decide whether the logs should end before or after a
    /// transaction. Reading the high watermarks again may provide the missing information.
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
    /// The backup reads the high watermarks several times, and queries the coordinators after each read except the
    /// last. The set at index `i` holds the coordinators' responses after read number `i`.
    private let producersWithoutPendingMarkers: [Set<ProducerID>]
    private var partsByProducer: [ProducerID: [PartIndex]] = [:]
    private var logsByPartition: [TopicPartition: Int] = [:]
    private var included: Set<PartIndex> = []
    /// The work list of `applyRules(to:)`. Each element identifies the record batches that one transaction wrote to one
    /// partition. These batches are already in `included`. To keep the transaction atomic, `applyRules(to:)` must still
    /// include the transaction's batches in other partitions.
    private var pending: [PartIndex] = []

    /// Computes an end offset for each log, so that each transaction is either fully included or fully excluded.
    ///
    /// The caller must have read the high watermarks at least twice, and must have queried the transaction coordinators
    /// after each read except the last.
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
        // Include the transactions that the initial end offsets may have split. These offsets are the first high
        // watermarks that the backup has read. A transaction is split if only some of its partitions had its commit
        // marker at that time.
        //
        // A commit marker identifies only the producer, so it does not show which batches in other partitions belong to
        // the same transaction. To be safe, include all committed batches of every producer. Leave out a batch only if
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
        // The backup reads the high watermarks of all logs in numbered rounds. Round `reading` was the first round that
        // saw the transaction's commit marker in this log.
        //
        // A round does not read all logs at the same instant, so it may have missed the transaction's batches in
        // another log. Only round `reading + 1` is certain to cover all these batches. Throw `Undecided` if that round
        // has not happened yet.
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

    /// Returns true if the batches at `index` certainly belong to a later transaction than a given commit or abort
    /// marker of the same producer.
    ///
    /// The backup or mirror reads the high watermarks of all logs in numbered rounds. This method infers the order of
    /// the transactions from the rounds in which their batches and markers first appeared below the high watermarks.
    ///
    /// - Parameter reading: The number of a round in which the given marker was below its log's high watermark.
    private func isLater(_ index: PartIndex, thanMarkerIn reading: Int) -> Bool {
        let (log, part) = (logs[index.log], self[index])
        // Check whether the batches in `part` were written too late to belong to T, the transaction of the given
        // marker.
        //
        // The backup reads all high watermarks in numbered rounds, and saw the marker of T in round `reading`. A marker
        // is written only after all batches of its transaction are below the high watermarks. So all batches of T were
        // visible by round `reading + 1`. A batch that first appeared after that round belongs to a later transaction.
        if log.firstReading(above: part.offsets.lowerBound) > reading + 1 { return true }
        // The second test uses the commit or abort marker that ends the batches in `part`. The backup reads all high
        // watermarks in numbered rounds:
        //
        // 1. In round `reading`, the backup saw one marker of some transaction T of this producer.
        // 2. After round `next`, the transaction coordinator had no markers left to write for this producer.
        // 3. Round `next + 1` must therefore have seen all markers of T.
        //
        // If round `next + 1` did not see the marker of `part`, then `part` belongs to a later transaction than T.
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
    /// - Parameter reading: An index into `highWatermarks`, the successive samples of the partition's high watermark.
    ///   The selected sample is an upper bound for the consumed offsets, so this method ignores later records.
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

    /// Includes in the backup the batches that one transaction wrote to one partition. `index` identifies these
    /// batches. Does nothing if the transaction was aborted.
    ///
    /// The backup must not split a transaction. Call this method whenever the backup might already include the same
    /// transaction's batches in another partition.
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

package import Model

/// Computes a consistent cut through all logs. A *cut* is an end offset for each log. A cut is consistent if each
/// transaction is either completely below these offsets or left out. docs/design/backup.md has the proof of the
/// algorithm.
///
/// To collect the input, the backup reads the high watermarks of all logs several times, in rounds that do not overlap.
/// Between two rounds, it asks the transaction coordinators which producers have no transaction markers in flight. The
/// answers help to tell a producer's consecutive transactions apart.
///
/// A *part* of a transaction (`TransactionPart`) consists of the batches that the transaction wrote to one partition.
/// The algorithm starts with the first round's high watermarks as the end offsets. It then adds parts to the cut and
/// raises the end offsets, until these rules hold:
///
/// 1. The cut includes each part whose commit marker is below the end offset of its log.
/// 2. If the cut includes a part, it also includes the same producer's other committed parts. Parts that provably
/// belong to a later transaction are exempt from this rule.
/// 3. If an included part commits a consumer group's offset, the cut also includes the consumed partition's records and
/// transactions below that offset.
/// 4. All batches of an included part are below the end offset of its log.
///
/// Rule 2 can include more parts than necessary, because a transaction marker identifies only the producer and not the
/// transaction.
package struct ConsistentCut {
    /// The input that `ConsistentCut` needs about one log in order to choose end offsets that split no transaction.
    ///
    /// The caller reads the log's high watermark several times, and copies the log up to the last value read.
    /// `transactions` must contain the transactions that are still open at the end of that copy, and the transactions
    /// that have ended since the first of these reads.
    package struct Log {
        let partition: TopicPartition
        /// The values that the caller has seen when it repeatedly read this log's high watermark, oldest first. The
        /// caller has copied the log up to the last value.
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
    /// The results of the queries to the transaction coordinators. The caller runs one round of queries between every
    /// two reads of the high watermarks, and each round produces one set. A producer is in the set if its coordinator
    /// reported that it was not writing commit or abort markers for that producer.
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
    /// The caller must have read the high watermarks at least twice. After each read except the last, it must have
    /// asked the transaction coordinators which transaction markers they were writing.
    ///
    /// - Parameter producersWithoutPendingMarkers: For each of these rounds of queries, the producers for which no
    ///   coordinator was writing a commit or abort marker.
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
        // The end offsets are now the high watermarks from the first round of reads. They can split a transaction,
        // because a coordinator may have written only some of the transaction's commit markers at that time. So include
        // every committed transaction part, except for the parts that provably belong to a later transaction.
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
        // The backup reads the high watermarks of all logs repeatedly, in numbered rounds. `reading` is the first round
        // in which this log's high watermark was above the transaction's commit marker.
        //
        // The transaction can also have batches in other logs. Round `reading` may have read the high watermarks of
        // those logs too early, before these batches were written. Only the high watermarks of the next round are
        // certain to cover the whole transaction. Throw if the next round has not happened yet.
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
    /// the same producer.
    ///
    /// The high watermarks of all logs are read repeatedly, in numbered rounds. This method uses these rounds to put
    /// the two transactions in order.
    ///
    /// - Parameter reading: The number of a round in which a commit or abort marker of the reference transaction was
    ///   already below the high watermark. The comments below call that transaction "the caller's transaction".
    private func isLater(_ index: PartIndex, thanMarkerIn reading: Int) -> Bool {
        let (log, part) = (logs[index.log], self[index])
        // Let T be the transaction whose marker was visible in round `reading`. A coordinator writes T's markers only
        // after all of T's batches are below the high watermarks. Round `reading + 1` started after the marker was
        // written, so all of T's batches were visible in that round. If the first batch of `part` became visible only
        // after round `reading + 1`, `part` belongs to a later transaction than T.
        if log.firstReading(above: part.offsets.lowerBound) > reading + 1 { return true }
        // Check whether the marker of `part` was written too late to belong to the transaction that had ended by round
        // `reading`. (A round is one read of all high watermarks.) Find the first round, `next`, after which the
        // coordinator reported no markers in flight for this producer. By round `next + 1`, all markers of the ended
        // transaction were below the high watermarks. If the marker of `part` was not yet below its log's high
        // watermark in that round, `part` belongs to a later transaction.
        let next = (reading..<producersWithoutPendingMarkers.count).first {
            producersWithoutPendingMarkers[$0].contains(part.producerID)
        }
        return next.map { log.firstReading(above: part.markerOffset) > $0 + 1 } ?? false
    }

    /// Raises the cut's end offset in the input partition `log`, so that the backup or mirror contains the records that
    /// a transactional application has consumed from that partition.
    ///
    /// - Parameter offset: The consumer offset that the application has committed.
    /// - Parameter reading: An index into the partition's `highWatermarks`. The high watermark at this index limits the
    ///   new end offset, because the application cannot have consumed beyond that high watermark.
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

    /// Adds the transaction part at `index` to the parts that the backup must include, if the transaction was
    /// committed. A part consists of the batches that a transaction wrote to one partition.
    ///
    /// Call this method if the backup may already include another part of the same transaction, because the backup must
    /// not split a transaction. Throws if the part has no commit or abort marker yet.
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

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
    /// The input about one log from which `ConsistentCut` chooses end offsets that split no transaction.
    ///
    /// `highWatermarks` has several successive readings of the log's high watermark. `transactions` must contain:
    ///
    /// - Every transaction that has ended between the first and the last of these high watermarks.
    /// - Every transaction that is still open at the last high watermark.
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
    /// The producers for which no transaction coordinator was writing a commit or abort marker.
    ///
    /// The backup reads the high watermarks several times, and queries the coordinators after each read except the
    /// last. The set at index `i` holds the coordinators' responses after read number `i`.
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
    /// The caller must have read the high watermarks at least twice. Between every two consecutive reads, the caller
    /// must have queried the transaction coordinators for the commit or abort markers that they were writing.
    ///
    /// - Parameter producersWithoutPendingMarkers: The coordinators' responses, with one set for each interval between
    ///   two reads. A set contains the producers for which no coordinator was writing a marker.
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
        // The backup reads the high watermarks in several rounds, and the end offsets now equal the values of the first
        // round. During that round, a transaction may have had its commit marker in only some of its logs. The
        // transaction's batches in the other logs must be included too.
        //
        // A marker identifies only the producer, not the transaction. To be safe, include all committed batches of each
        // producer. Leave out only the batches that provably belong to a transaction that began after the transactions
        // whose markers the first round has seen.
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
        // That round may have read another log before the transaction wrote to it. Only the next round is certain to
        // see all of the transaction's batches. If the next round has not happened yet, throw `Undecided`.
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

    /// Returns true if the transactional batches at `index` were certainly written after an earlier transaction of the
    /// same producer had ended.
    ///
    /// The backup or mirror reads the high watermarks of all logs repeatedly, and each pass is a numbered *round*. A
    /// batch becomes visible in the first round in which it is below the high watermark. This method compares these
    /// round numbers to determine the order in which the batches were written.
    ///
    /// - Parameter reading: The number of a round in which a commit or abort marker of the earlier transaction was
    ///   visible.
    private func isLater(_ index: PartIndex, thanMarkerIn reading: Int) -> Bool {
        let (log, part) = (logs[index.log], self[index])
        // Let T be the transaction whose marker was visible in round `reading`. These events happen in this order:
        //
        // 1. All of T's batches are below the high watermarks.
        // 2. The coordinator writes T's markers.
        // 3. Round `reading` sees one of T's markers.
        // 4. Round `reading + 1` starts after step 1, and so sees all of T's batches.
        //
        // If the first batch of `part` was still not visible in step 4, `part` belongs to a transaction after T.
        if log.firstReading(above: part.offsets.lowerBound) > reading + 1 { return true }
        // The second test uses the commit or abort markers. It follows from the order of these events:
        //
        // 1. In round number `reading`, the backup sees one of T's markers.
        // 2. After round number `next`, the coordinator reports that it is writing no markers for this producer.
        // 3. All of T's markers have thus been written, so the backup sees them in round number `next + 1`.
        //
        // If the marker of `part` was still not visible in step 3, `part` belongs to a transaction after T.
        let next = (reading..<producersWithoutPendingMarkers.count).first {
            producersWithoutPendingMarkers[$0].contains(part.producerID)
        }
        return next.map { log.firstReading(above: part.markerOffset) > $0 + 1 } ?? false
    }

    /// Raises the chosen end offset of the partition `log`, so that it covers the records that a transactional
    /// application has consumed from that partition. Also includes the committed transactions that wrote these records.
    ///
    /// - Parameter offset: The consumer offset that the application has committed.
    /// - Parameter reading: An index into the partition's `highWatermarks`. The application cannot have consumed beyond
    ///   the high watermark at this index, so this method ignores later records.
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

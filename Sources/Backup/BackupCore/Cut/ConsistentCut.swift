package import Model

/// The search for a consistent cut through all logs. A cut is an end offset for each log. The cut is consistent if it
/// contains each transaction either in all partitions or in no partition. docs/design/backup.md has the proof of the
/// algorithm.
///
/// The algorithm uses three terms:
///
/// - A *reading* (`sweep` in the code) lists the high watermark of every log. Each reading ends before the next reading
///   starts.
/// - A producer has *no pending markers* (`settled` in the code) if its transaction coordinator is not writing
///   transaction markers for it. The coordinators are queried between each two readings.
/// - A *run* consists of the batches that one transaction wrote to one partition.
///
/// The cut starts at the high watermarks of the first reading, and grows until these rules hold:
///
/// 1. A committed run whose marker is inside the cut is included.
/// 2. If a run is included, every other committed run of the same producer is included too, unless that other run
///    provably belongs to a later transaction.
/// 3. If an included run commits group offsets, the records and transactions before these offsets are included too.
/// 4. The cut contains all batches of an included run.
///
/// Transaction markers do not identify their transaction, so rule 2 may include more runs than are necessary.
package struct ConsistentCut {
    /// The input of the search for one log: the log's high watermarks and transactions. `runs` contains the
    /// transactions that are still open at the end of the copied batches. It also contains the transactions that ended
    /// after the first reading of the high watermarks began.
    package struct Log {
        let partition: TopicPartition
        /// The log's high watermark at each reading, oldest first. The log has been copied up to the last of these high
        /// watermarks.
        let highWatermarks: [Offset]
        let runs: [TransactionRun]

        package init(partition: TopicPartition, highWatermarks: [Offset], runs: [TransactionRun]) {
            (self.partition, self.highWatermarks, self.runs) = (partition, highWatermarks, runs)
        }

        /// Returns the index of the first high watermark that is above `offset`. Returns the number of high watermarks
        /// if none is above `offset`, or if `offset` is nil.
        func sweep(seeing offset: Offset?) -> Int {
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

    private struct RunIndex: Hashable {
        let log: Int
        let run: Int
    }

    /// The end offset (exclusive) of the cut in each log.
    package private(set) var ends: [Offset]
    private let logs: [Log]
    /// For each interval between two readings of the high watermarks, the producers for which no transaction marker was
    /// being written.
    private let settled: [Set<ProducerID>]
    private var runsByProducer: [ProducerID: [RunIndex]] = [:]
    private var logsByPartition: [TopicPartition: Int] = [:]
    private var included: Set<RunIndex> = []
    /// The transactions that have been included in the cut, and whose effect on the other logs `applyRules(to:)` has
    /// not examined yet.
    private var pending: [RunIndex] = []

    /// Computes an end offset for each log, so that each transaction is either complete or absent.
    ///
    /// - Parameter settled: For each interval between two readings of the high watermarks, the producers for which no
    ///   transaction marker was being written. There must be at least one interval.
    package init(of logs: [Log], settled: [Set<ProducerID>]) throws(Undecided) {
        self.logs = logs
        self.settled = settled
        ends = logs.map { _ in .zero }
        for (log, entry) in logs.enumerated() {
            logsByPartition[entry.partition] = log
            for (run, found) in entry.runs.enumerated() {
                runsByProducer[found.producerID, default: []].append(RunIndex(log: log, run: run))
            }
        }
        for log in logs.indices { extend(log, to: logs[log].highWatermarks[0]) }
        // When the high watermarks were first read, a transaction may have had its marker in one log but not yet in
        // another log. Include all batches that may belong to such a transaction.
        for producer in runsByProducer.keys.sorted() {
            for index in runsByProducer[producer] ?? [] where !isLater(index, thanMarkerIn: 0) {
                try require(index)
            }
        }
        while let index = pending.popLast() { try applyRules(to: index) }
    }

    /// Returns the committed transactions of one log that the cut includes. `log` is the index of the log.
    package func includedRuns(of log: Int) -> [TransactionRun] {
        logs[log].runs.indices.filter { included.contains(RunIndex(log: log, run: $0)) }
            .map { logs[log].runs[$0] }
    }

    /// Returns the commit and abort markers that a restore must append to a log, for the transactions that are open at
    /// the cut's end offset.
    func markers(of log: Int) -> [LogCut.Marker] {
        logs[log].runs.enumerated().compactMap { index, run in
            guard run.offsets.lowerBound < ends[log], run.markerOffset ?? ends[log] >= ends[log]
            else { return nil }
            return LogCut.Marker(
                producerID: run.producerID, producerEpoch: run.producerEpoch,
                isCommit: included.contains(RunIndex(log: log, run: index)))
        }
    }

    private subscript(index: RunIndex) -> TransactionRun { logs[index.log].runs[index.run] }

    private mutating func applyRules(to index: RunIndex) throws(Undecided) {
        let run = self[index]
        let sweep = logs[index.log].sweep(seeing: run.markerOffset)
        // The first reading of the high watermarks that covers the marker may have missed batches of the transaction in
        // other logs. Only the following reading is certain to cover all batches, so that reading must exist.
        guard sweep < settled.count else { throw undecided(index) }
        extend(index.log, to: run.offsets.upperBound)
        for other in runsByProducer[run.producerID] ?? [] where !included.contains(other) {
            let followsInLog =
                other.log == index.log && self[other].offsets.lowerBound > run.offsets.lowerBound
            if followsInLog || self[other].producerEpoch > run.producerEpoch { continue }
            if !isLater(other, thanMarkerIn: sweep) { try require(other) }
        }
        for commit in run.commits {
            guard let offset = commit.value?.offset,
                let input = logsByPartition[commit.key.partition]
            else { continue }
            includeInput(of: input, before: offset, visibleIn: sweep + 1)
        }
    }

    /// Returns true if a producer's batches (`index`) provably belong to a later transaction than the producer's
    /// markers that are below the high watermarks of one reading. `sweep` is the index of that reading of the high
    /// watermarks.
    private func isLater(_ index: RunIndex, thanMarkerIn sweep: Int) -> Bool {
        let (log, run) = (logs[index.log], self[index])
        // All batches of a transaction are below the high watermarks before the transaction's first marker is written.
        // Batches that first appear two or more readings of the high watermarks after the marker therefore belong to a
        // later transaction.
        if log.sweep(seeing: run.offsets.lowerBound) > sweep + 1 { return true }
        // Once the coordinator has finished writing a transaction's markers, all these markers are below the high
        // watermarks. A marker that is still beyond the next reading of the high watermarks therefore belongs to a
        // later transaction.
        let next = (sweep..<settled.count).first { settled[$0].contains(run.producerID) }
        return next.map { log.sweep(seeing: run.markerOffset) > $0 + 1 } ?? false
    }

    /// Extends the cut of an input partition to the records that a consumer had read when it committed `offset`.
    /// `sweep` is the index of a reading of the high watermarks beyond which the consumer cannot have read.
    private mutating func includeInput(of log: Int, before offset: Offset, visibleIn sweep: Int) {
        let end = min(offset, logs[log].highWatermarks[sweep])
        extend(log, to: end)
        for (index, run) in logs[log].runs.enumerated()
        where run.offsets.lowerBound < end && logs[log].sweep(seeing: run.markerOffset) <= sweep {
            includeIfCommitted(RunIndex(log: log, run: index))
        }
    }

    private mutating func extend(_ log: Int, to end: Offset) {
        guard end > ends[log] else { return }
        ends[log] = end
        for (index, run) in logs[log].runs.enumerated() where run.markerOffset ?? end < end {
            includeIfCommitted(RunIndex(log: log, run: index))
        }
    }

    /// Includes a producer's batches in the cut if they were committed, because they may belong to a transaction that
    /// the cut already includes. Throws if the transaction of these batches is still open.
    private mutating func require(_ index: RunIndex) throws(Undecided) {
        guard self[index].markerOffset != nil else { throw undecided(index) }
        includeIfCommitted(index)
    }

    private mutating func includeIfCommitted(_ index: RunIndex) {
        if self[index].isCommitted, included.insert(index).inserted { pending.append(index) }
    }

    private func undecided(_ index: RunIndex) -> Undecided {
        Undecided(partition: logs[index.log].partition, producerID: self[index].producerID)
    }
}

internal import LogStorage
internal import Model
internal import Ports
internal import ProducerState
internal import Records
internal import Replicas
internal import Replication
internal import ServerCore
internal import Shares
internal import Telemetry

extension SharedPartition {
    /// The most batches to scan in one loop iteration. If none has available records, the fetch tries again.
    private static let lookMax = 1000

    /// Acquires available records for a member and returns them with the batches that contain them.
    func give(_ ask: ShareAsk) -> ShareAnswer {
        joined(ask.member.id)
        load()
        var answer = ShareAnswer()
        answer.seen = changes
        guard !isUncertain(to: ask.member.id) else { return answer }
        let log = partition.log
        mind?.logStartMoved(to: log.logStartOffset)
        let end = partition.readableEnd(for: reader)
        guard isAcquirable, let next = mind?.nextOffset else { return answer }
        guard next >= end || partition.replicaManager.descriptors.mayOpenFiles() else {
            answer.error = .kafkaStorageError
            return answer
        }
        guard !ask.isWeighing else {
            do throws(LogError) {
                answer.weight = Int(clamping: try log.bytes(from: next, upTo: end))
            } catch {
                answer.error = readFailed(error, at: next)
            }
            return answer
        }
        guard takeProof() else { return answer }
        give(ask, upTo: end, &answer)
        armLocks()
        store()
        return answer
    }

    private func give(_ ask: ShareAsk, upTo end: Offset, _ answer: inout ShareAnswer) {
        guard var claim = mind?.claim(ask.wish, now: partition.context.loop.now) else { return }
        var records: [OutgoingPiece]?
        do throws(LogError) {
            records = try read(for: &claim, ask, upTo: end, &answer)
        } catch {
            answer.error = readFailed(error, at: claim.position)
        }
        guard let records else {
            mind?.takeBack(claim)
            return
        }
        answer.records = records
        answer.acquired = claim.acquired
        answer.count = Int(clamping: claim.count)
    }

    /// Handles a failed log read at `offset` and returns the error code for the member.
    private func readFailed(_ error: LogError, at offset: Offset) -> ErrorCode {
        if case .corruptBatch = error {
            noteDamage(at: offset)
            return .kafkaStorageError
        }
        let code = partition.errorCode(reading: error)
        // An out-of-range offset is not an error here, because the next fetch picks up the new log start offset.
        return code == .offsetOutOfRange ? .none : code
    }

    /// Reports corruption as for a checksum mismatch. The segment is scrubbed immediately, and the affected records are
    /// not served until then.
    private func noteDamage(at offset: Offset) {
        partition.replicaManager.corruptionListener?.damageRead(in: partition.key, offset..<offset.next)
    }

    /// Reads and claims the available records for a member. Returns nil if the claimed batches are corrupt.
    private func read(
        for claim: inout ShareClaim, _ ask: ShareAsk, upTo end: Offset, _ answer: inout ShareAnswer
    ) throws(LogError) -> [OutgoingPiece]? {
        var records: [OutgoingPiece] = []
        var run = BatchRun(room: ask.bytesMax, takesOversized: ask.takesOversized)
        var left = Self.lookMax
        defer { answer.isUnfinished = left == 0 && claim.count == 0 }
        while !claim.isFull, !run.isFull, left > 0, claim.position < end {
            let hole = partition.hole(from: claim.position)
            if let hole, hole.from <= claim.position {
                if hole.isLeft, partition.assigned.replicas.count == 1 {
                    skip(hole, for: &claim)
                    left -= 1
                    continue
                }
                if claim.count == 0 {
                    answer.error = hole.isLeft ? .corruptMessage : .kafkaStorageError
                }
                return records
            }
            let bound = min(end, hole?.from ?? end)
            let slice = try partition.log.read(
                from: claim.position, upTo: bound, maxBytes: max(run.room, 1), minOneBatch: true)
            guard !slice.isEmpty else { return records }
            let isWhole = try take(slice, for: &claim, &run, &left)
            guard let more = try run.cut(partition) else {
                answer.error = .kafkaStorageError
                return nil
            }
            records += more
            guard isWhole else { return records }
        }
        return records
    }

    /// Claims the available records in `slice`. Returns false if a corrupt batch follows the claimed records; the next
    /// fetch receives the error.
    private func take(
        _ slice: LogSlice, for claim: inout ShareClaim, _ run: inout BatchRun, _ left: inout Int
    ) throws(LogError) -> Bool {
        let aborted = try abortedTransactions(in: slice)
        var walk = slice.batches
        do throws(LogError) {
            while !claim.isFull, left > 0, let (header, bytes) = try walk.next() {
                left -= 1
                let batch = LoggedBatch(
                    header.baseOffset..<header.nextOffset,
                    isVoid: header.isControl || aborted.holds(header))
                guard batch.isVoid || run.hasRoom(for: bytes.count) else { break }
                if mind?.take(batch, for: &claim) == true { run.add(bytes, of: slice, header) }
            }
            return true
        } catch {
            guard claim.count > 0, case .corruptBatch = error else { throw error }
            noteDamage(at: claim.position)
            return false
        }
    }

    /// Skips corrupt records that have no other replica. The group could otherwise never advance past them.
    private func skip(_ hole: Hole, for claim: inout ShareClaim) {
        partition.context.node.log.error(
            "shareRecordsLost",
            [
                "group": group, "partition": partition.name, "from": claim.position.rawValue,
                "to": hole.to.rawValue,
            ])
        _ = mind?.take(LoggedBatch(claim.position..<hole.to, isVoid: true), for: &claim)
    }

    private func abortedTransactions(in slice: LogSlice) throws(LogError) -> AbortedRanges {
        guard mind?.settings.isReadCommitted == true else { return AbortedRanges([]) }
        return AbortedRanges(
            try partition.log.abortedTransactions(from: slice.start.offset, to: slice.end))
    }
}

/// The offset ranges of aborted transactions, by producer.
private struct AbortedRanges {
    private var ranges: [ProducerID: [ClosedRange<Offset>]] = [:]

    init(_ transactions: [AbortedTransaction]) {
        for one in transactions where one.firstOffset <= one.lastOffset {
            ranges[one.producerID, default: []].append(one.firstOffset...one.lastOffset)
        }
    }

    func holds(_ batch: RecordBatchHeader) -> Bool {
        guard batch.isTransactional, !ranges.isEmpty else { return false }
        return ranges[batch.producerID]?.contains { $0.contains(batch.baseOffset) } ?? false
    }
}

/// The batches selected for a response. Adjacent batches are merged into one byte range.
private struct BatchRun {
    private(set) var room: Int
    private var takesOversized: Bool
    private var slice: LogSlice?
    private var runs: [(bytes: Range<Int>, from: Offset, end: Offset)] = []
    private(set) var isFull = false

    init(room: Int, takesOversized: Bool) {
        self.room = room
        self.takesOversized = takesOversized
    }

    /// Returns true if a batch of `count` bytes fits. After a false result, no later batch may be added.
    mutating func hasRoom(for count: Int) -> Bool {
        isFull = count > room && !takesOversized
        return !isFull
    }

    mutating func add(_ bytes: Range<Int>, of slice: LogSlice, _ header: RecordBatchHeader) {
        takesOversized = false
        room = max(room - bytes.count, 0)
        self.slice = slice
        if let last = runs.last, last.bytes.upperBound == bytes.lowerBound {
            runs[runs.count - 1].bytes = last.bytes.lowerBound..<bytes.upperBound
            runs[runs.count - 1].end = header.nextOffset
        } else {
            runs.append((bytes, header.baseOffset, header.nextOffset))
        }
    }

    /// Returns and clears the batches added from the current slice, as response buffers. Returns nil on corruption.
    mutating func cut(_ partition: Partition) throws(LogError) -> [OutgoingPiece]? {
        defer { runs = [] }
        var pieces: [OutgoingPiece] = []
        for run in runs {
            guard let slice,
                let more = try partition.pieces(
                    of: slice.part(run.bytes, from: run.from, upTo: run.end))
            else { return nil }
            pieces += more
        }
        return pieces
    }
}

extension Partition {
    /// Returns the initial start offset for a share group under the given reset strategy, or nil if it is not known
    /// yet.
    func beginning(_ beginning: ShareSettings.Beginning) -> Offset? {
        switch beginning {
        case .earliest:
            return log.logStartOffset
        case .latest:
            // A new leader's high watermark may be behind the offsets that consumers have already seen (KIP-207).
            return leader?.isHighWatermarkCurrent == true ? highWatermark : nil
        case .age(let length):
            guard replicaManager.descriptors.mayOpenFiles() else { return nil }
            do throws(LogError) {
                let time = context.loop.wallTime + (.zero - length)
                // Starting at the beginning of a large batch delivers some older records but skips none.
                let found: Offset? =
                    switch try log.search(
                        time, from: .zero, decompressedMax: LargeBatches.unpackedMin)
                    {
                    case .finished(let record): record?.offset
                    case .largeBatch(let batch): batch.firstOffset
                    }
                if let found, found < highWatermark { return found }
                return self.beginning(.latest)
            } catch {
                _ = errorCode(reading: error)
                return nil
            }
        }
    }
}

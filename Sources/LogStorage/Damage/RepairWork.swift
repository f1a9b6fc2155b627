internal import Bytes
internal import Model
internal import Ports
internal import ProducerState
internal import Records

/// The state machine that repairs a sealed segment. It copies valid batches from the local file and takes corrupt ones
/// from another replica. The result is swapped in like a compacted segment.
///
/// Replicas compact independently, so the other replica may still have records that were removed locally. Restoring
/// those could bring back a value without its tombstone, or a record without its transaction marker. The repair
/// therefore accepts only the batches that the local segment had, identified by CRC. There is one exception: if the
/// segment was never compacted and its batches cannot be identified, the repair accepts all batches from a replica that
/// has every offset.
struct RepairWork: SegmentWork {
    /// A corrupt range, which extends to the next valid batch in the local file.
    private struct Hole {
        /// The exclusive end offset. It is the end of the segment if no valid batch follows.
        let end: Offset
        let position: Int?
        /// The local batches in the range, or nil if the corruption hides the batch boundaries.
        var batches: [Lost]?
        /// True if only the batches listed in `batches` are accepted.
        var isExact: Bool
        /// The next offset to fetch from the other replica.
        var next: Offset
    }

    /// The identity of a corrupt batch, used to recognize the other replica's copy.
    private struct Lost {
        let size: Int
        /// The stored CRC and the computed CRC. The stored one is correct if the data is corrupt. The computed one is
        /// correct if only the CRC field, or a field that it does not cover, is corrupt.
        let checksums: [UInt32]

        init(_ batch: RecordBatchView) {
            size = batch.sizeInBytes
            checksums = [batch.crc, batch.computedCRC()]
        }

        func isSame(as batch: RecordBatchHeader) -> Bool {
            batch.sizeInBytes == size && checksums.contains(batch.crc)
        }
    }

    private enum Phase {
        case copying(position: Int)
        /// Waiting for batches from another replica.
        case wanting(Hole)
        case written
        case done
    }

    /// The maximum number of consecutive corrupt batches. Beyond it, the rest of the segment is treated as corrupt.
    private static let damagedMax = 16

    private let source: CleaningPlan.Source
    private let isCompacted: Bool
    private let directory: String
    /// Computes the entries of the new transaction index.
    private var transactions: TransactionCheck
    private let epochs: LeaderEpochCache
    private let indexInterval: Int
    private let fileSystem: any FileSystem
    private var phase = Phase.copying(position: 0)
    private var rewriter: SegmentRewriter?
    /// The next offset to be written.
    private var expected: Offset
    /// The last batch read from the local file. It is written once the next batch confirms its offsets.
    private var held: RecordBatchView?

    /// - Parameters:
    ///   - isCompacted: true if compaction may have removed records from the segment.
    ///   - aborted: the entries of the segment's transaction index, if they could be read.
    init(
        _ source: CleaningPlan.Source, isCompacted: Bool, aborted: [AbortedTransaction],
        in directory: String,
        epochs: LeaderEpochCache, indexInterval: Int, on fileSystem: any FileSystem
    ) {
        self.epochs = epochs
        self.source = source
        self.isCompacted = isCompacted
        transactions = TransactionCheck(from: source.baseOffset, aborted)
        self.directory = directory
        self.indexInterval = indexInterval
        self.fileSystem = fileSystem
        expected = source.baseOffset
    }

    var unfinished: CleanedGroup? {
        rewriter.map { CleanedGroup(directory: directory, replaced: [], facts: $0.facts) }
    }

    var reached: Offset { expected }

    mutating func step() throws(LogError) -> CleaningJob.Progress {
        if rewriter == nil, case .copying = phase {
            rewriter = try SegmentRewriter(
                at: source.baseOffset, next: source.nextOffset, in: directory,
                indexInterval: indexInterval, on: fileSystem)
        }
        switch phase {
        case .copying(let position): return try copy(from: position)
        case .wanting(let hole):
            guard hole.batches != nil || !isCompacted else {
                throw .corruptFile(
                    path: source.path, reason: "the batches retained by compaction cannot be identified")
            }
            return .wants(from: hole.next, below: hole.end)
        case .written: return try finish()
        case .done: return .done(CleaningOutcome(cleanedUpTo: .zero))
        }
    }

    private mutating func copy(from begin: Int) throws(LogError) -> CleaningJob.Progress {
        let path = source.path
        let file = try onDisk { () throws(FileError) in try fileSystem.open(path, .read) }
        file.watchDisk()
        let end = min(source.size, Int(try file.sizeOnDisk()))
        var scanner = BatchScanner(file, from: begin, to: end, window: CleaningWork.stepSize)
        while scanner.position - begin < CleaningWork.stepSize, let header = try scanner.header() {
            let doubted = held.flatMap { header.baseOffset < $0.header.nextOffset ? $0 : nil }
            guard let batch = try whole(header, &scanner) else {
                phase = .wanting(try hole(from: scanner, doubted))
                return .more(bytes: scanner.position - begin)
            }
            if let held { try write(held) }
            held = batch
            scanner.skip(header)
        }
        if scanner.fault == nil, scanner.position >= source.size, let held {
            try write(held)
        }
        if scanner.fault != nil { _ = try writeHeld() }
        if scanner.fault != nil || (scanner.position >= end && end < source.size) {
            phase = .wanting(hole(upTo: source.nextOffset, nil, nil))
        } else {
            phase = scanner.position >= end ? .written : .copying(position: scanner.position)
        }
        return .more(bytes: scanner.position - begin)
    }

    private func hole(upTo end: Offset, _ position: Int?, _ lost: [Lost]?) -> Hole {
        Hole(
            end: end, position: position, batches: lost, isExact: lost != nil || isCompacted,
            next: expected)
    }

    /// Determines the corrupt range that starts at the scanner's position. The search for the next valid batch stops
    /// after `damagedMax` corrupt batches, or when the batch boundaries are unreadable.
    ///
    /// - Parameter doubted: the preceding batch, if the offsets of the two overlap and either could be corrupt.
    private func hole(
        from scanner: BatchScanner, _ doubted: RecordBatchView?
    ) throws(LogError) -> Hole {
        var scanner = scanner
        var lost = doubted.map { [Lost($0)] } ?? []
        while lost.count <= Self.damagedMax, let damaged = try scanner.header() {
            lost.append(Lost(try scanner.batch(damaged)))
            scanner.skip(damaged)
            guard let next = try scanner.header() else { break }
            if try isWhole(next, &scanner) {
                return hole(upTo: next.baseOffset, scanner.position, lost)
            }
        }
        let isAll = scanner.fault == nil && scanner.position >= source.size
        return hole(upTo: source.nextOffset, nil, isAll ? lost : nil)
    }

    private func isWhole(
        _ header: RecordBatchHeader, _ scanner: inout BatchScanner
    ) throws(LogError) -> Bool {
        guard header.baseOffset > expected, header.nextOffset <= source.nextOffset,
            isOfItsEpoch(header, epochs)
        else { return false }
        return try scanner.batch(header).isCRCValid()
    }

    /// Writes the held batch and returns nil. Used when the next batch is itself corrupt, so the held one is not
    /// suspect.
    private mutating func writeHeld() throws(LogError) -> RecordBatchView? {
        if let held { try write(held) }
        held = nil
        return nil
    }

    /// Returns the batch if its offsets, leader epoch and CRC are valid, and nil otherwise.
    private mutating func whole(
        _ header: RecordBatchHeader, _ scanner: inout BatchScanner
    ) throws(LogError) -> RecordBatchView? {
        if let held, header.baseOffset < held.header.nextOffset {
            // The offsets overlap, so either of the two batches may be corrupt.
            self.held = nil
            return nil
        }
        let isInPlace = header.baseOffset >= expected && header.nextOffset <= source.nextOffset
        guard isInPlace, isOfItsEpoch(header, epochs) else {
            return try writeHeld()
        }
        do throws(LogError) {
            let batch = try scanner.batch(header)
            return batch.isCRCValid() ? batch : try writeHeld()
        } catch .corruptBatch {
            return try writeHeld()
        } catch {
            throw error
        }
    }

    private mutating func write(_ batch: RecordBatchView) throws(LogError) {
        transactions.pass(batch.header, try batch.marker())
        try rewriter?.append(batch)
        expected = batch.header.nextOffset
    }

    /// Accepts another replica's batches, starting at the requested offset.
    mutating func supply(_ bytes: SharedBytes) throws(LogError) {
        guard case .wanting(var hole) = phase else { preconditionFailure("no batches were requested") }
        held = nil
        do throws(LogError) {
            try fill(&hole, with: bytes)
        } catch {
            // The fetch from the next replica starts at the first offset that is still missing.
            phase = .wanting(self.hole(upTo: hole.end, hole.position, hole.batches))
            throw error
        }
    }

    private mutating func fill(_ hole: inout Hole, with bytes: SharedBytes) throws(LogError) {
        let begin = hole.next
        var batches = RecordBatchSequence(bytes)
        while !isFilled(hole), let batch = try Self.next(of: &batches) {
            let header = batch.header
            guard header.baseOffset < hole.end else {
                hole.next = hole.end
                break
            }
            guard header.baseOffset >= hole.next, header.nextOffset <= hole.end else {
                throw .unexpectedOffset(expected: hole.next, found: header.baseOffset)
            }
            // A replica that missed a leader change may have a divergent log here.
            guard isOfItsEpoch(header, epochs) else {
                throw .unexpectedEpoch(header.partitionLeaderEpoch, at: header.baseOffset)
            }
            hole.next = header.nextOffset
            if hole.isExact {
                guard hole.batches?.first?.isSame(as: header) == true else { continue }
                hole.batches?.removeFirst()
            } else if header.baseOffset != expected || !header.hasAllRecords {
                throw .unexpectedOffset(expected: expected, found: header.baseOffset)
            }
            try write(batch)
        }
        if isFilled(hole) {
            phase = hole.position.map { .copying(position: $0) } ?? .written
        } else if hole.next < hole.end {
            guard hole.next > begin else { throw .unexpectedOffset(expected: begin, found: .none) }
            phase = .wanting(hole)
        } else {
            // The other replica has no exact copy of the corrupt batches.
            guard hole.isExact, !isCompacted else {
                throw .unexpectedOffset(expected: expected, found: hole.end)
            }
            (hole.isExact, hole.next) = (false, expected)
            phase = .wanting(hole)
        }
    }

    private func isFilled(_ hole: Hole) -> Bool {
        hole.isExact ? hole.batches?.isEmpty == true : expected >= hole.end
    }

    private static func next(
        of batches: inout RecordBatchSequence
    ) throws(LogError) -> RecordBatchView? {
        do throws(RecordBatchError) {
            guard let batch = try batches.next() else { return nil }
            try batch.checkCRC()
            return batch
        } catch {
            throw .corruptBatch(error)
        }
    }

    private mutating func finish() throws(LogError) -> CleaningJob.Progress {
        try rewriter?.finish(aborted: transactions.right)
        guard let facts = rewriter?.facts else { preconditionFailure("the segment must be written first") }
        rewriter = nil
        phase = .done
        return .ready(
            CleanedGroup(directory: directory, replaced: [source.baseOffset], facts: facts),
            bytes: 0)
    }
}

internal import Model
internal import Ports
internal import Records

/// The correction of base offsets and leader epochs that contradict the sequence of batches or the checkpoint files
/// (decision 0141). The CRC covers neither field, and a raised value passes the verification of its own batch.
///
/// Unlike `BatchHeaderRepair`, this type examines runs of batches, so it also corrects adjacent corrupt headers.
struct BatchSequenceRepair {
    private typealias Field = RecordBatchHeader.FieldOffset
    typealias Patch = BatchHeaderRepair.Patch

    /// The maximum number of adjacent corrupt headers.
    static let maxRunLength = 64
    /// An increase of the leader epoch that is too large to be real if it also differs in at most two bits.
    private static let implausibleEpochIncrease: Int64 = 256

    /// The result of examining a batch that does not continue the sequence.
    enum Finding {
        /// A header field is corrupt, and the patch restores it.
        case corrupt(Patch)
        /// The batch follows a gap whose verdict is `unconfirmed`. The batch must not be changed.
        case unconfirmedGap
    }

    private struct Batch {
        let position: Int
        let header: RecordBatchHeader

        var epoch: LeaderEpoch { header.partitionLeaderEpoch }
        var bytes: Range<Int> { position..<position + header.sizeInBytes }
        var offsetCount: Int64 { Int64(header.lastOffsetDelta) + 1 }
    }

    let search: BatchSearch
    /// The base offset of the next segment, or nil for the last segment.
    let nextSegmentOffset: Offset?
    let gaps: OffsetGaps
    /// The contents of the leader epoch checkpoint, which are exact below `epochsExactBelow`.
    let checkpointedEpochs: LeaderEpochCache
    let epochsExactBelow: Offset

    /// Returns true if flipped bits explain `stored` better than a real change of the leader epoch does.
    static func isImplausible(_ stored: LeaderEpoch, insteadOf epoch: LeaderEpoch) -> Bool {
        Int64(stored.rawValue) - Int64(epoch.rawValue) >= implausibleEpochIncrease
            && differsSlightly(stored, epoch)
    }

    private static func differsSlightly(_ first: LeaderEpoch, _ second: LeaderEpoch) -> Bool {
        (1...2).contains((first.rawValue ^ second.rawValue).nonzeroBitCount)
    }

    /// Returns the first finding from `position` on, and the offset that the affected batch should have.
    ///
    /// - Parameter start: The offset that the batch at `position` should have.
    func firstFinding(from position: Int, at start: Offset) throws(LogError) -> (
        finding: Finding, offset: Offset
    )? {
        var scanner = BatchScanner(
            search.file, from: position, to: search.end, window: LogLimits.scanWindow)
        var (expected, previous, previousPosition) = (start, LeaderEpoch?.none, position)
        while let header = try scanner.header() {
            let batch = Batch(position: scanner.position, header: header)
            var finding: Finding?
            if header.baseOffset != expected {
                finding = try offsetFinding(run(from: batch), expected: expected, after: previous)
            } else if batch.epoch != previous
                || batch.epoch != checkpointedEpoch(at: expected) ?? batch.epoch
            {
                finding = try epochPatch(run(from: batch), after: previous).map { .corrupt($0) }
            }
            if let finding {
                // The expected offset depends on the preceding batch, so both batches need a valid CRC.
                guard try search.validHeader(at: previousPosition) != nil else { return nil }
                return try search.validHeader(at: batch.position).map { _ in (finding, expected) }
            }
            guard header.baseOffset >= expected else { return nil }
            (expected, previous, previousPosition) = (
                header.nextOffset, batch.epoch, batch.position
            )
            scanner.skip(header)
        }
        return nil
    }

    /// Returns `first` and up to `maxRunLength` batches that follow it.
    private func run(from first: Batch) throws(LogError) -> [Batch] {
        var scanner = BatchScanner(
            search.file, from: first.bytes.upperBound, to: search.end,
            window: LogLimits.headerWindow)
        var run = [first]
        while run.count <= Self.maxRunLength, let header = try scanner.header() {
            run.append(Batch(position: scanner.position, header: header))
            scanner.skip(header)
        }
        return run
    }

    /// Numbers the batches consecutively from `expected`. If a later batch or the next segment starts at the offset
    /// that this numbering reaches, the run cannot follow an offset gap, so its first offset is corrupt.
    private func offsetFinding(
        _ run: [Batch], expected: Offset, after previous: LeaderEpoch?
    ) -> Finding? {
        let first = run[0]
        // A batch with a lower epoch is stale data from a truncation that a power failure undid.
        guard first.epoch >= previous ?? .none else { return nil }
        let corrupt = Finding.corrupt(Patch(first.bytes, at: Field.baseOffset, expected.rawValue))
        var end = expected + first.offsetCount
        for batch in run.dropFirst() {
            if batch.header.baseOffset == end { return batch.epoch >= first.epoch ? corrupt : nil }
            end = end + batch.offsetCount
        }
        if let nextSegmentOffset {
            return run.last?.bytes.upperBound == search.end && end == nextSegmentOffset
                ? corrupt : nil
        }
        guard run.count <= Self.maxRunLength, first.header.baseOffset > expected else { return nil }
        // Nothing follows the run that could confirm or contradict the gap.
        switch gaps.verdict(beforeBatchEndingAt: first.header.nextOffset) {
        case .valid: return nil
        case .corrupt: return corrupt
        case .unconfirmed: return .unconfirmedGap
        }
    }

    private func checkpointedEpoch(at offset: Offset) -> LeaderEpoch? {
        offset < epochsExactBelow ? checkpointedEpochs.epoch(at: offset) : nil
    }

    private func epochPatch(_ run: [Batch], after previous: LeaderEpoch?) -> Patch? {
        let (first, later) = (run[0], run.dropFirst().map(\.epoch))
        func patch(_ epoch: LeaderEpoch) -> Patch {
            Patch(first.bytes, at: Field.partitionLeaderEpoch, epoch.rawValue)
        }
        if let epoch = checkpointedEpoch(at: first.header.baseOffset) {
            // The checkpoint file has no checksum either, so a neighbouring batch must confirm its epoch.
            let isConfirmed = previous == epoch || later.contains(epoch)
            return isConfirmed && Self.differsSlightly(first.epoch, epoch) ? patch(epoch) : nil
        }
        if let previous, first.epoch < previous {
            return later.contains(previous) && Self.differsSlightly(first.epoch, previous)
                ? patch(previous) : nil
        }
        // A small decrease may be stale data instead, which must not be joined to the log.
        guard let lower = later.filter({ $0 >= previous ?? .zero }).min() else { return nil }
        return [previous ?? lower, lower].first { Self.isImplausible(first.epoch, insteadOf: $0) }
            .map(patch)
    }
}

import Bytes
import Model
import Records
import TestSupport
import Testing

@testable import ProducerState

/// A slow, simple reference model that derives every result from the whole log.
struct ReferenceLogModel {
    var batches: [(header: RecordBatchHeader, marker: EndTransactionMarker?)] = []

    func epoch(_ id: ProducerID) -> Int16? {
        batches.last { $0.header.producerID == id }?.header.producerEpoch
    }

    /// The data batches that the producer wrote since its epoch last changed.
    func current(_ id: ProducerID) -> [RecordBatchHeader] {
        let all = batches.filter { $0.header.producerID == id }
        guard let epoch = all.last?.header.producerEpoch else { return [] }
        let run = all.reversed().prefix { $0.header.producerEpoch == epoch }
        return run.reversed().filter { $0.marker == nil }.map(\.header)
    }

    func openSince(_ id: ProducerID) -> Offset? {
        var first: Offset?
        for (header, marker) in batches where header.producerID == id {
            if marker != nil {
                first = nil
            } else if header.isTransactional, first == nil {
                first = header.baseOffset
            }
        }
        return first
    }

    /// Returns the expected validation result, or nil if the batch must be rejected.
    func verdict(_ header: RecordBatchHeader) -> ProducerStateTable.ValidationResult? {
        guard let epoch = epoch(header.producerID) else { return .append }
        let known = current(header.producerID)
        let repeated = known.suffix(5).first {
            $0.baseSequence == header.baseSequence && $0.recordCount == header.recordCount
        }
        if header.producerEpoch == epoch, let repeated {
            return .duplicate(
                of: ProducerBatchMetadata(
                    lastSequence: repeated.lastSequence, lastOffset: repeated.lastOffset,
                    offsetDelta: repeated.lastOffsetDelta, timestamp: repeated.maxTimestamp))
        }
        if header.producerEpoch < epoch { return nil }
        let last = header.producerEpoch == epoch ? known.last : nil
        let expected: Int64 = last.map { (Int64($0.lastSequence) + 1) % (1 << 31) } ?? 0
        if Int64(header.baseSequence) != expected { return nil }
        if openSince(header.producerID) != nil, !header.isTransactional { return nil }
        return .append
    }

    func firstUnstable(_ ids: [ProducerID], highWatermark: Offset) -> Offset? {
        var candidates = ids.compactMap(openSince)
        for id in ids {
            var first: Offset?
            for (header, marker) in batches where header.producerID == id {
                if marker == nil {
                    if header.isTransactional, first == nil { first = header.baseOffset }
                } else {
                    if let first, header.lastOffset >= highWatermark { candidates.append(first) }
                    first = nil
                }
            }
        }
        return candidates.min()
    }
}

@Suite("ProducerStateTable reference model")
struct ProducerStateTableModelTests {
    @Test(arguments: 0..<40 as Range<UInt64>)
    func `the producer table agrees with a model that rescans the whole log`(seed: UInt64) throws {
        var random = PRNG(seed: seed)
        var log = ReferenceLogModel()
        var table = ProducerStateTable(expiration: .seconds(1_000_000))
        let ids: [ProducerID] = [1, 2, 3]
        var end: Offset = 0
        var highWatermark: Offset = 0
        for _ in 0..<150 {
            let id = ids[random.nextInt(3)]
            let epoch = max(0, (log.epoch(id) ?? 0) + [0, 0, 0, 0, 0, 0, 1, -1][random.nextInt(8)])
            if random.nextInt(6) == 0 {
                let view = markerBatch(
                    id, epoch: max(epoch, log.epoch(id) ?? 0), at: end,
                    isCommit: random.nextInt(2) == 0)
                let since = log.openSince(id)
                let ended = try table.apply(view)
                #expect(ended?.firstOffset == since)
                log.batches.append((view.header, try view.endTransactionMarker()))
                if let ended {
                    let next = ids.compactMap(log.openSince).min() ?? view.nextOffset
                    #expect(ended.lastStableOffset == next)
                }
                end = view.nextOffset
            } else {
                let header = header(id, epoch, log, end, &random)
                let verdict = try? table.check(header, origin: .client)
                #expect(verdict == log.verdict(header))
                if verdict == .append {
                    table.apply(header)
                    log.batches.append((header, nil))
                    end = header.nextOffset
                }
            }
            if random.nextInt(5) == 0 {
                highWatermark = highWatermark + Int64(random.nextInt(Int(end - highWatermark) + 1))
                table.highWatermarkAdvanced(to: highWatermark)
            }
            #expect(
                table.firstUnstableOffset == log.firstUnstable(ids, highWatermark: highWatermark))
        }
        try restart(table, log, ids, end: end)
    }

    /// Generates a duplicate, the next batch in sequence, or a batch with an arbitrary sequence number.
    func header(
        _ id: ProducerID, _ epoch: Int16, _ log: ReferenceLogModel, _ end: Offset,
        _ random: inout PRNG
    ) -> RecordBatchHeader {
        let known = log.current(id)
        var sequence = known.last.map { ($0.lastSequence &+ 1) & .max } ?? (.max - 5)
        var count = Int32(1 + random.nextInt(4))
        switch random.nextInt(6) {
        case 0 where !known.isEmpty:
            let old = known[random.nextInt(known.count)]
            (sequence, count) = (old.baseSequence, old.recordCount)
        case 1: sequence = Int32(random.nextInt(20))
        case 2: sequence = 0
        default: break
        }
        return dataBatch(
            id, epoch: epoch, at: end, sequence: sequence, count: count,
            isTransactional: random.nextInt(2) == 0
                || log.openSince(id) != nil && random.nextInt(4) > 0
        )
    }

    /// Checks that loading a snapshot and replaying the whole log both reproduce the table's state.
    func restart(
        _ table: ProducerStateTable, _ log: ReferenceLogModel, _ ids: [ProducerID], end: Offset
    ) throws {
        let saved = try ProducerStateTable(
            snapshot: table.snapshot(), at: end, expiration: table.expiration, now: 0)
        var replayed = ProducerStateTable(expiration: table.expiration)
        for (header, marker) in log.batches { replayed.apply(header, marker: marker) }
        #expect(replayed.sortedEntries == table.sortedEntries)
        #expect(replayed.open == table.open)
        #expect(saved.open == table.open && saved.mapEndOffset == end)
        for id in ids {
            #expect(saved.entry(id)?.epoch == table.entry(id)?.epoch)
            #expect(saved.entry(id)?.lastSequence == table.entry(id)?.lastSequence)
            #expect(saved.entry(id)?.lastOffset == table.entry(id)?.lastOffset)
        }
    }
}

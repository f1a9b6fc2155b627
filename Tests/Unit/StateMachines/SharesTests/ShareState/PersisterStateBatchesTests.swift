import Model
import Testing

@testable import Shares

@Suite("PersisterStateBatches")
struct PersisterStateBatchesTests {
    private func merged(_ texts: String..., start: Int64 = 0) -> String {
        var batches = PersisterStateBatches(texts.flatMap(ShareCoordinatorFixture.batches))
        batches.removeAll(below: Offset(start))
        return ShareCoordinatorFixture.text(batches)
    }

    @Test
    func `adjacent share state batches with the same delivery state and delivery count are merged`()
    {
        #expect(merged("0-9:0x1", "10-19:0x1") == "0-19:0x1")
        #expect(merged("10-19:0x1", "0-9:0x1") == "0-19:0x1")
        #expect(merged("0-9:0x1", "20-29:0x1", "10-19:0x1") == "0-29:0x1")
        #expect(merged("0-9:0x1", "11-19:0x1") == "0-9:0x1 11-19:0x1")
        #expect(merged("0-9:0x1", "10-19:0x2") == "0-9:0x1 10-19:0x2")
        #expect(merged("0-9:0x1", "5-14:0x1") == "0-14:0x1")
    }

    @Test
    func `overlapping share state batches keep the most advanced delivery state of each record`() {
        #expect(merged("0-9:0x1", "3-5:2x1") == "0-2:0x1 3-5:2x1 6-9:0x1")
        #expect(merged("0-9:2x1", "3-5:0x1") == "0-9:2x1")
        #expect(merged("0-9:2x1", "3-5:0x2") == "0-2:2x1 3-5:0x2 6-9:2x1")
        #expect(merged("0-9:0x1", "0-9:4x1") == "0-9:4x1")
        #expect(merged("0-9:0x1", "0-4:0x2") == "0-4:0x2 5-9:0x1")
        #expect(merged("0-9:0x1", "5-14:0x2") == "0-4:0x1 5-14:0x2")
        #expect(merged("5-14:0x2", "0-9:0x1") == "0-4:0x1 5-14:0x2")
        #expect(merged("1:0x1 3:0x1 5:0x1", "0-9:0x2") == "0-9:0x2")
        #expect(merged("1:0x3 3:0x1 5:0x3", "0-9:0x2") == "0:0x2 1:0x3 2-4:0x2 5:0x3 6-9:0x2")
    }

    @Test func `share state batches below the start offset are dropped`() {
        #expect(merged("0-9:0x1 10-19:2x1 20-29:0x2", start: 10) == "10-19:2x1 20-29:0x2")
        #expect(merged("0-9:0x1 10-19:2x1", start: 15) == "15-19:2x1")
        #expect(merged("0-9:0x1", start: 10) == "")
        #expect(merged("7-9:0x1", start: 3) == "7-9:0x1")
    }

    @Test func `a share state batch with an invalid offset range is rejected`() {
        func batch(_ first: Int64, _ last: Int64) -> PersisterStateBatch? {
            PersisterStateBatch(
                first: Offset(first), last: Offset(last), deliveryState: 0, deliveryCount: 1)
        }
        #expect(batch(5, 4) == nil)
        #expect(batch(-1, 4) == nil)
        #expect(batch(0, .max) == nil)
        #expect(batch(.max - 1, .max - 1) != nil)
        #expect(merged("0-9223372036854775806:0x1", "5:0x2").hasPrefix("0-4:0x1 5:0x2 6-"))
    }

    /// Compares `PersisterStateBatches` with a model that stores the state of each offset in an array.
    @Test(arguments: 1...200)
    func `merging random share state batches matches a per-offset reference model`(
        seed: UInt64
    ) {
        var random = PRNG(seed: seed)
        var model: [(Int16, Int8)?] = Array(repeating: nil, count: 64)
        var batches = PersisterStateBatches()
        for _ in 0..<40 {
            let first = Int(random.next() % 60)
            let last = first + Int(random.next() % UInt64(64 - first))
            let progress = (Int16(random.next() % 3 + 1), [Int8(0), 2, 4][Int(random.next() % 3)])
            for offset in first...last where model[offset].map({ $0 < progress }) ?? true {
                model[offset] = progress
            }
            guard
                let batch = PersisterStateBatch(
                    first: Offset(Int64(first)), last: Offset(Int64(last)),
                    deliveryState: progress.1, deliveryCount: progress.0)
            else {
                Issue.record("the offsets must form a valid range")
                return
            }
            batches.add(batch)
        }
        let start = Int(random.next() % 64)
        batches.removeAll(below: Offset(Int64(start)))
        for offset in 0..<start { model[offset] = nil }
        var known: [(Int16, Int8)?] = Array(repeating: nil, count: 64)
        for batch in batches.list {
            for offset in batch.first.rawValue...batch.last.rawValue {
                #expect(known[Int(offset)] == nil)
                known[Int(offset)] = (batch.deliveryCount, batch.deliveryState)
            }
        }
        #expect(zip(model, known).allSatisfy { $0?.0 == $1?.0 && $0?.1 == $1?.1 })
        for (left, right) in zip(batches.list, batches.list.dropFirst()) {
            #expect(left.last < right.first)
            let isSame =
                (left.deliveryCount, left.deliveryState)
                == (right.deliveryCount, right.deliveryState)
            #expect(!isSame || left.last.next < right.first)
        }
    }
}

import Model
import TestSupport
import Testing

@testable import Shares

@Suite("Share record acquisition")
struct ShareAcquisitionTests {
    @Test
    func `a share fetch acquires whole batches even if the last one exceeds the record limit`() {
        let fixture = SharePartitionFixture(log: [10, 25, 40])
        #expect(fixture.fetch("a", 15) == ["0-24×1"])
        #expect(fixture.fetch("b", 15) == ["25-39×1"])
        #expect(fixture.fetch("a", 15) == [])
        #expect(fixture.runs == ["0-24:a×1", "25-39:b×1"])
        #expect(fixture.inFlightRange == 0...40)
    }

    @Test
    func
        `in record_limit mode a share fetch stops mid-batch, and the next fetch continues from there`()
    {
        let fixture = SharePartitionFixture(log: [10, 25])
        #expect(fixture.fetch("a", 4, strict: true) == ["0-3×1"])
        #expect(fixture.fetch("b", 8, strict: true) == ["4-11×1"])
        #expect(fixture.inFlightRange == 0...12)
        #expect(fixture.fetch("a", 0, strict: true) == [])
    }

    @Test func `acquired records are split into ranges of about the requested batch size`() {
        let fixture = SharePartitionFixture(log: [10, 20, 30, 40, 50])
        #expect(fixture.fetch("a", batchSize: 20) == ["0-19×1", "20-39×1", "40-49×1"])
    }

    @Test func `released records are redelivered before new ones, with a higher delivery count`() {
        let fixture = SharePartitionFixture(log: [10, 20, 30])
        fixture.fetch("a", 10)
        fixture.fetch("b", 10)
        #expect(fixture.acknowledge("a", 0, 9, .release) == "stored")
        #expect(fixture.next == 0)
        #expect(fixture.fetch("c", 500) == ["0-9×2", "20-29×1"])
        #expect(fixture.next == 30)
    }

    @Test func `a share fetch acquires only the available records of a partly acknowledged batch`()
    {
        let fixture = SharePartitionFixture(log: [10])
        fixture.fetch("a")
        fixture.acknowledge(
            "a", 0, 9, .accept, .release, .accept, .accept, .release, .release, .accept, .accept,
            .accept, .reject)
        #expect(fixture.inFlightRange == 1...10)
        #expect(fixture.fetch("b") == ["1-1×2", "4-5×2"])
    }

    @Test func `a share partition at its in-flight record limit lets no new records be acquired`() {
        let fixture = SharePartitionFixture(log: [60, 120, 180]) { $0.inFlightMax = 100 }
        #expect(fixture.fetch("a") == ["0-119×1"])
        #expect(!fixture.hasRecords)
        fixture.acknowledge("a", 100, 109, .release)
        #expect(fixture.hasRecords, "released records can be acquired again")
        #expect(fixture.fetch("b") == ["100-109×2"])
        fixture.acknowledge("a", 0, 99, .accept)
        #expect(fixture.fetch("b") == ["120-179×1"])
    }

    @Test func `a record_limit share fetch does not exceed the in-flight record limit`() {
        let fixture = SharePartitionFixture(log: [60, 120]) { $0.inFlightMax = 100 }
        #expect(fixture.fetch("a", strict: true) == ["0-99×1"])
    }

    @Test
    func `a rolled-back acquisition releases its records without increasing their delivery count`()
    {
        let fixture = SharePartitionFixture(log: [10, 20])
        fixture.fetch("a", 10)
        fixture.acknowledge("a", 0, 9, .release)
        var claim = fixture.partition.beginAcquisition(
            ShareAcquireParams(member: "b", recordsMax: 500, isStrict: false, batchSize: 500),
            now: fixture.now)
        for batch in fixture.log { _ = fixture.partition.acquire(batch, for: &claim) }
        #expect(fixture.runs == ["0-9:b×2", "10-19:b×1"])
        fixture.partition.undoAcquisition(claim)
        #expect(fixture.runs == ["0-9:free×1", "10-19:free×0"])
        #expect(fixture.fetch("c") == ["0-9×2", "10-19×1"])
    }

    @Test func `a share fetch never acquires aborted records`() {
        let fixture = SharePartitionFixture(log: [5])
        fixture.append(5, isUndeliverable: true)
        fixture.append(1, isUndeliverable: true)
        #expect(fixture.fetch("a") == ["0-4×1"])
        #expect(fixture.inFlightRange == 0...11)
        fixture.append(4)
        #expect(fixture.fetch("a") == ["11-14×1"])
        fixture.acknowledge("a", 0, 4, .accept)
        #expect(fixture.inFlightRange == 11...15)
    }

    @Test
    func `a share fetch skips records removed by compaction, and the start offset moves past them`()
    {
        let fixture = SharePartitionFixture(log: [10, 20, 30])
        fixture.fetch("a")
        fixture.acknowledge("a", 0, 29, .release)
        fixture.log.remove(at: 1)
        #expect(fixture.fetch("b") == ["0-9×2", "20-29×2"])
        fixture.acknowledge("b", 0, 9, .accept)
        #expect(fixture.inFlightRange == 20...30)
        fixture.acknowledge("b", 20, 29, .release)
        fixture.log.removeLast()
        fixture.append(5)
        fixture.log[1] = LogBatchRange(30..<35)
        #expect(fixture.fetch("c") == ["30-34×1"])
        #expect(fixture.inFlightRange == 30...35)
    }

    @Test
    func `a batch that keeps failing is redelivered in halves, then one record at a time`() {
        let fixture = SharePartitionFixture(log: [8]) { $0.deliveryCountLimit = 5 }
        for delivery in 1...3 {
            #expect(fixture.fetch("a") == ["0-7×\(delivery)"])
            fixture.advanceTime(.seconds(30))
        }
        #expect(fixture.fetch("a") == ["0-3×4"])
        #expect(fixture.fetch("b") == ["4-7×4"])
        fixture.advanceTime(.seconds(30))
        #expect(fixture.fetch("a") == ["0-0×5"])
        #expect(fixture.fetch("b") == ["1-1×5"])
        fixture.advanceTime(.seconds(30))
        #expect(fixture.inFlightRange == 2...8, "the delivery count limit is reached")
    }

    @Test func `a new leader redelivers a stored state batch of failing records in halves`() {
        let batch = StateBatch(Offset(0)..<Offset(16), .available, deliveryCount: 3)
        let state = ShareState(stateEpoch: 0, startOffset: 0, batches: [batch])
        let fixture = SharePartitionFixture(log: [1, 3, 10, 16], from: state)
        #expect(fixture.fetch("a") == ["0-7×4"])
    }

    @Test
    func
        `failing records from several log batches are redelivered in halves of their first delivery`()
    {
        let fixture = SharePartitionFixture(log: [1, 3, 10, 16]) { $0.deliveryCountLimit = 6 }
        for delivery in 1...3 {
            #expect(fixture.fetch("a") == ["0-15×\(delivery)"])
            fixture.advanceTime(.seconds(30))
        }
        #expect(fixture.failOver().fetch("a") == ["0-0×4"], "a new leader halves the log batch")
        fixture.append(4)
        let fetches = (1...3).map { _ in fixture.fetch("a") }
        #expect(fetches == [["0-7×4"], ["8-15×4"], ["16-19×1"]])
        fixture.advanceTime(.seconds(30))
        #expect(fixture.fetch("a") == ["0-3×5"])
    }

    @Test func `a throttled redelivery is not filled up with records that have failed less often`()
    {
        let fixture = SharePartitionFixture(log: [32]) { $0.deliveryCountLimit = 10 }
        let fetches = (1...10).flatMap { _ in
            defer { fixture.advanceTime(.seconds(30)) }
            return fixture.fetch("a")
        }
        #expect(fetches.dropFirst(4) == ["0-31×5", "0-15×6", "0-7×7", "0-3×8", "0-1×9", "0-0×10"])
    }

    @Test func `a share partition forgets the first deliveries of finished records`() {
        let fixture = SharePartitionFixture(log: [2, 4, 6])
        for first in [0, 2, 4] as [Int64] {
            fixture.fetch("a", 2)
            fixture.acknowledge("a", first, first + 1, .accept)
        }
        #expect(fixture.partition.firstDeliveries == [4..<6])
    }

    @Test func `a share fetch does not mix repeatedly redelivered records with other records`() {
        let fixture = SharePartitionFixture(log: [4, 8]) { $0.deliveryCountLimit = 4 }
        fixture.fetch("a", 4)
        fixture.acknowledge("a", 0, 3, .release)
        fixture.fetch("a", 4)
        fixture.acknowledge("a", 0, 0, .accept)
        fixture.acknowledge("a", 1, 3, .release)
        #expect(fixture.fetch("a") == ["1-2×3"], "half of the batch")
        #expect(fixture.fetch("a") == ["3-3×3"])
    }

    @Test func `non-adjacent failing records of one batch are redelivered in a single share fetch`()
    {
        let fixture = SharePartitionFixture(log: [16, 20])
        for _ in 1...3 {
            fixture.fetch("a", 16)
            for offset in 0..<16 as Range<Int64> {
                fixture.acknowledge("a", offset, offset, offset % 2 == 0 ? .release : .accept)
            }
        }
        #expect(fixture.fetch("a") == stride(from: 0, to: 16, by: 2).map { "\($0)-\($0)×4" })
        fixture.advanceTime(.seconds(30))
        #expect(fixture.fetch("a") == ["0-0×5"], "a record is delivered alone on its last attempt")
        #expect(fixture.fetch("a") == ["2-2×5"])
    }

    @Test
    func `a share fetch of a huge batch acquires no more records than the share state can track`() {
        let fixture = SharePartitionFixture(log: [100_000])
        #expect(fixture.fetch("a", batchSize: 100_000) == ["0-39999×1"])
        #expect(!fixture.hasRecords)
        fixture.acknowledge("a", 0, 39_999, .accept)
        #expect(fixture.fetch("a", batchSize: 100_000) == ["40000-79999×1"])
    }

    @Test
    func `the persisted share start offset moves past aborted records`() {
        let fixture = SharePartitionFixture(log: [5])
        fixture.fetch("a")
        fixture.acknowledge("a", 0, 4, .accept)
        fixture.append(5, isUndeliverable: true)
        fixture.append(1, isUndeliverable: true)
        #expect(fixture.fetch("a") == [])
        #expect(fixture.stored.startOffset == 11)
        #expect(fixture.fetch("a") == [])
        #expect(fixture.writes.count == 2)
    }
}

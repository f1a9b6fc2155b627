import Model
import TestSupport
import Testing

@testable import Shares

@Suite("Share acknowledgements")
struct AcknowledgementTests {
    @Test func `a share acknowledgement takes effect only once it is persisted`() {
        let fixture = SharePartitionFixture(log: [10])
        fixture.stores = false
        fixture.fetch("a")
        #expect(fixture.acknowledge("a", 0, 9, .accept) == nil)
        #expect(fixture.runs == ["0-9:a→acknowledged×1"])
        #expect(fixture.acknowledge("a", 0, 9, .accept) == "notAcquired", "the write is in flight")
        fixture.begin()
        #expect(fixture.inFlightRange == 0...10)
        fixture.end()
        #expect(fixture.inFlightRange == 10...10)
        #expect(
            fixture.writes == [
                SharePartitionStateUpdate(startOffset: 10, finishedCount: 0, batches: [])
            ])
    }

    @Test
    func
        `the share start offset moves past completed records, and state writes omit those records`()
    {
        let fixture = SharePartitionFixture(log: [10, 20, 30])
        fixture.fetch("a")
        fixture.acknowledge("a", 10, 19, .accept)
        #expect(fixture.inFlightRange == 0...30)
        fixture.acknowledge("a", 20, 24, .release)
        fixture.acknowledge("a", 0, 4, .reject)
        #expect(fixture.inFlightRange == 5...30)
        fixture.acknowledge("a", 5, 9, .gap)
        #expect(fixture.inFlightRange == 20...30)
        #expect(
            fixture.writes == [
                SharePartitionStateUpdate(
                    startOffset: 0, finishedCount: 10,
                    batches: [StateBatch(10..<20, .acknowledged, deliveryCount: 1)]),
                SharePartitionStateUpdate(
                    startOffset: 0, finishedCount: 10,
                    batches: [StateBatch(20..<25, .available, deliveryCount: 1)]),
                SharePartitionStateUpdate(startOffset: 5, finishedCount: 10, batches: []),
                SharePartitionStateUpdate(startOffset: 20, finishedCount: 0, batches: []),
            ])
    }

    @Test func `a share acknowledgement is rolled back when its share state write fails`() {
        let fixture = SharePartitionFixture(log: [10])
        fixture.stores = false
        fixture.fetch("a")
        fixture.acknowledge("a", 0, 4, .accept)
        fixture.acknowledge("a", 5, 9, .release)
        fixture.begin()
        fixture.end(isStored: false)
        #expect(fixture.runs == ["0-9:a×1"])
        fixture.stores = true
        #expect(fixture.acknowledge("a", 0, 9, .accept) == "stored")
    }

    @Test
    func
        `records are redelivered if persisting their acknowledgement fails after their lock expired`()
    {
        let fixture = SharePartitionFixture(log: [10])
        fixture.stores = false
        fixture.fetch("a")
        fixture.acknowledge("a", 0, 9, .accept)
        fixture.begin()
        fixture.advanceTime(.seconds(30))
        #expect(fixture.runs == ["0-9:a→acknowledged×1"], "the lock holds during the write")
        fixture.end(isStored: false)
        #expect(fixture.runs == ["0-9:free×1"])
        #expect(fixture.fetch("b") == ["0-9×2"])
    }

    @Test
    func
        `acknowledging archived records succeeds only once the new share start offset is persisted`()
    {
        let fixture = SharePartitionFixture(log: [10]) { $0.deliveryCountLimit = 2 }
        fixture.fetch("a")
        fixture.advanceTime(.seconds(30))
        fixture.fetch("a")
        fixture.stores = false
        fixture.advanceTime(.seconds(30))
        #expect(fixture.inFlightRange == 10...10, "the delivery count limit is reached")
        #expect(fixture.acknowledge("a", 0, 9, .accept) == nil)
        fixture.begin()
        fixture.end(isStored: false)
        #expect(fixture.failOver().inFlightRange == 0...10)
        fixture.stores = true
        #expect(fixture.acknowledge("a", 0, 9, .accept) == "stored")
        #expect(fixture.failOver().inFlightRange == 10...10)
    }

    @Test
    func `acknowledgements that arrive during a share state write are batched into the next write`()
    {
        let fixture = SharePartitionFixture(log: [10])
        fixture.stores = false
        fixture.fetch("a")
        fixture.acknowledge("a", 9, 9, .accept)
        fixture.begin()
        fixture.acknowledge("a", 7, 7, .accept)
        fixture.acknowledge("a", 8, 8, .release)
        #expect(!fixture.begin())
        fixture.end()
        #expect(fixture.begin())
        #expect(
            fixture.writes.last
                == SharePartitionStateUpdate(
                    startOffset: 0, finishedCount: 2,
                    batches: [
                        StateBatch(7..<8, .acknowledged, deliveryCount: 1),
                        StateBatch(8..<9, .available, deliveryCount: 1),
                    ]))
        fixture.end()
        #expect(!fixture.begin())
    }

    @Test func `a request's acknowledgements for a partition are applied atomically`() {
        let fixture = SharePartitionFixture(log: [10, 20])
        fixture.fetch("a", 10)
        fixture.fetch("b", 10)
        #expect(
            fixture.acknowledge(
                "a",
                [
                    AcknowledgementBatch(first: 0, last: 9, types: [1]),
                    AcknowledgementBatch(first: 10, last: 12, types: [1]),
                ]) == "notAcquired")
        #expect(fixture.runs == ["0-9:a×1", "10-19:b×1"])
    }

    @Test func `an acknowledgement is rejected for records that the member has not acquired`() {
        let fixture = SharePartitionFixture(log: [10, 20])
        #expect(fixture.acknowledge("a", 0, 4, .accept) == "notAcquired", "no records are acquired")
        fixture.fetch("a", 10)
        #expect(fixture.acknowledge("b", 0, 4, .accept) == "notAcquired")
        #expect(fixture.acknowledge("a", 5, 12, .accept) == "unknownRecords")
        #expect(fixture.acknowledge("a", 30, 40, .accept) == "unknownRecords")
        fixture.acknowledge("a", 5, 6, .release)
        #expect(fixture.acknowledge("a", 5, 6, .accept) == "notAcquired")
    }

    @Test(
        arguments: [
            [(5, 4, [1])], [(0, 4, [])], [(0, 4, [1, 1])], [(0, 4, [9])], [(0, 1, [1, -1])],
            [(0, 4, [1]), (4, 5, [1])], [(4, 5, [1]), (0, 1, [1])], [(-1, 4, [1])],
            [(0, Int64.max, [1])],
        ] as [[(Int64, Int64, [Int8])]])
    func `malformed acknowledgement batches are rejected`(batches: [(Int64, Int64, [Int8])]) {
        let batches = batches.map {
            AcknowledgementBatch(first: Offset($0.0), last: Offset($0.1), types: $0.2)
        }
        #expect(ShareAcknowledgement(batches) == nil)
    }

    @Test func `acknowledging records below the share start offset succeeds and has no effect`() {
        let fixture = SharePartitionFixture(log: [10, 20])
        fixture.fetch("a")
        fixture.partition.logStartMoved(to: 12)
        #expect(fixture.acknowledge("a", 0, 9, .accept) == "done")
        #expect(fixture.acknowledge("a", 5, 15, .accept) == "stored")
        #expect(fixture.inFlightRange == 16...20)
        #expect(fixture.acknowledge("a", 16, 19, .accept) == "stored")
        #expect(fixture.inFlightRange == 20...20)
    }

    @Test func `a renew acknowledgement extends the acquisition lock without a share state write`()
    {
        let fixture = SharePartitionFixture(log: [10])
        fixture.fetch("a")
        fixture.advanceTime(.seconds(20))
        #expect(fixture.acknowledge("a", 0, 4, .renew) == "done")
        #expect(fixture.writes.isEmpty)
        fixture.advanceTime(.seconds(10))
        #expect(fixture.runs == ["0-4:a×1", "5-9:free×1"])
        fixture.advanceTime(.seconds(20))
        #expect(fixture.runs == ["0-9:free×1"])
    }

    @Test func `a renew acknowledgement is rejected when the group disables renewal`() {
        let fixture = SharePartitionFixture(log: [10]) { $0.allowsRenewal = false }
        fixture.fetch("a")
        #expect(fixture.acknowledge("a", 0, 1, .accept, .renew) == "renewalDisabled")
        #expect(fixture.runs == ["0-9:a×1"])
    }
}

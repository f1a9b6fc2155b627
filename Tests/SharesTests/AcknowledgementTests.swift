import Model
import TestSupport
import Testing

@testable import Shares

@Suite("Share acknowledgements")
struct AcknowledgementTests {
    @Test func `an acknowledgement takes effect only once it is persisted`() {
        let play = SharePlay(log: [10])
        play.stores = false
        play.fetch("a")
        #expect(play.say("a", 0, 9, .accept) == nil)
        #expect(play.runs == ["0-9:a→acknowledged×1"])
        #expect(play.say("a", 0, 9, .accept) == "notAcquired", "the write is in flight")
        play.begin()
        #expect(play.place == 0...10)
        play.end()
        #expect(play.place == 10...10)
        #expect(play.writes == [ShareWrite(startOffset: 10, finishedCount: 0, batches: [])])
    }

    @Test
    func `the start offset advances past finished records, and writes list only later batches`() {
        let play = SharePlay(log: [10, 20, 30])
        play.fetch("a")
        play.say("a", 10, 19, .accept)
        #expect(play.place == 0...30)
        play.say("a", 20, 24, .release)
        play.say("a", 0, 4, .reject)
        #expect(play.place == 5...30)
        play.say("a", 5, 9, .gap)
        #expect(play.place == 20...30)
        #expect(
            play.writes == [
                ShareWrite(
                    startOffset: 0, finishedCount: 10,
                    batches: [StateBatch(10..<20, .acknowledged, deliveries: 1)]),
                ShareWrite(
                    startOffset: 0, finishedCount: 10,
                    batches: [StateBatch(20..<25, .available, deliveries: 1)]),
                ShareWrite(startOffset: 5, finishedCount: 10, batches: []),
                ShareWrite(startOffset: 20, finishedCount: 0, batches: []),
            ])
    }

    @Test func `an acknowledgement is rolled back when its write fails`() {
        let play = SharePlay(log: [10])
        play.stores = false
        play.fetch("a")
        play.say("a", 0, 4, .accept)
        play.say("a", 5, 9, .release)
        play.begin()
        play.end(isStored: false)
        #expect(play.runs == ["0-9:a×1"])
        play.stores = true
        #expect(play.say("a", 0, 9, .accept) == "stored")
    }

    @Test func `records become available if their acknowledgement fails after the lock expired`() {
        let play = SharePlay(log: [10])
        play.stores = false
        play.fetch("a")
        play.say("a", 0, 9, .accept)
        play.begin()
        play.pass(.seconds(30))
        #expect(play.runs == ["0-9:a→acknowledged×1"], "the lock holds during the write")
        play.end(isStored: false)
        #expect(play.runs == ["0-9:free×1"])
        #expect(play.fetch("b") == ["0-9×2"])
    }

    @Test func `acknowledging finished records succeeds only once the start offset is persisted`() {
        let play = SharePlay(log: [10]) { $0.deliveriesMax = 2 }
        play.fetch("a")
        play.pass(.seconds(30))
        play.fetch("a")
        play.stores = false
        play.pass(.seconds(30))
        #expect(play.place == 10...10, "the delivery count limit is reached")
        #expect(play.say("a", 0, 9, .accept) == nil)
        play.begin()
        play.end(isStored: false)
        #expect(play.successor().place == 0...10)
        play.stores = true
        #expect(play.say("a", 0, 9, .accept) == "stored")
        #expect(play.successor().place == 10...10)
    }

    @Test func `acknowledgements that arrive during a write are batched into the next write`() {
        let play = SharePlay(log: [10])
        play.stores = false
        play.fetch("a")
        play.say("a", 9, 9, .accept)
        play.begin()
        play.say("a", 7, 7, .accept)
        play.say("a", 8, 8, .release)
        #expect(!play.begin())
        play.end()
        #expect(play.begin())
        #expect(
            play.writes.last
                == ShareWrite(
                    startOffset: 0, finishedCount: 2,
                    batches: [
                        StateBatch(7..<8, .acknowledged, deliveries: 1),
                        StateBatch(8..<9, .available, deliveries: 1),
                    ]))
        play.end()
        #expect(!play.begin())
    }

    @Test func `a request's acknowledgements for a partition are applied atomically`() {
        let play = SharePlay(log: [10, 20])
        play.fetch("a", 10)
        play.fetch("b", 10)
        #expect(
            play.say(
                "a",
                [
                    AcknowledgementBatch(first: 0, last: 9, types: [1]),
                    AcknowledgementBatch(first: 10, last: 12, types: [1]),
                ]) == "notAcquired")
        #expect(play.runs == ["0-9:a×1", "10-19:b×1"])
    }

    @Test func `an acknowledgement is rejected for records that the member has not acquired`() {
        let play = SharePlay(log: [10, 20])
        #expect(play.say("a", 0, 4, .accept) == "notAcquired", "no records are acquired")
        play.fetch("a", 10)
        #expect(play.say("b", 0, 4, .accept) == "notAcquired")
        #expect(play.say("a", 5, 12, .accept) == "unknownRecords")
        #expect(play.say("a", 30, 40, .accept) == "unknownRecords")
        play.say("a", 5, 6, .release)
        #expect(play.say("a", 5, 6, .accept) == "notAcquired")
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

    @Test func `acknowledging records below the start offset succeeds and has no effect`() {
        let play = SharePlay(log: [10, 20])
        play.fetch("a")
        play.partition.logStartMoved(to: 12)
        #expect(play.say("a", 0, 9, .accept) == "done")
        #expect(play.say("a", 5, 15, .accept) == "stored")
        #expect(play.place == 16...20)
        #expect(play.say("a", 16, 19, .accept) == "stored")
        #expect(play.place == 20...20)
    }

    @Test func `a renew acknowledgement extends the lock without a write`() {
        let play = SharePlay(log: [10])
        play.fetch("a")
        play.pass(.seconds(20))
        #expect(play.say("a", 0, 4, .renew) == "done")
        #expect(play.writes.isEmpty)
        play.pass(.seconds(10))
        #expect(play.runs == ["0-4:a×1", "5-9:free×1"])
        play.pass(.seconds(20))
        #expect(play.runs == ["0-9:free×1"])
    }

    @Test func `a renew acknowledgement is rejected when the group disables renewal`() {
        let play = SharePlay(log: [10]) { $0.allowsRenewal = false }
        play.fetch("a")
        #expect(play.say("a", 0, 1, .accept, .renew) == "renewalIsOff")
        #expect(play.runs == ["0-9:a×1"])
    }
}

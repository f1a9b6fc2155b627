import Model
import TestSupport
import Testing

@testable import Shares

@Suite("Share record acquisition")
struct ShareClaimTests {
    @Test func `a fetch acquires whole batches even if the last one exceeds the record limit`() {
        let play = SharePlay(log: [10, 25, 40])
        #expect(play.fetch("a", 15) == ["0-24×1"])
        #expect(play.fetch("b", 15) == ["25-39×1"])
        #expect(play.fetch("a", 15) == [])
        #expect(play.runs == ["0-24:a×1", "25-39:b×1"])
        #expect(play.place == 0...40)
    }

    @Test
    func `a strict fetch stops at the record limit, and the next fetch continues in that batch`() {
        let play = SharePlay(log: [10, 25])
        #expect(play.fetch("a", 4, strict: true) == ["0-3×1"])
        #expect(play.fetch("b", 8, strict: true) == ["4-11×1"])
        #expect(play.place == 0...12)
        #expect(play.fetch("a", 0, strict: true) == [])
    }

    @Test func `acquired records are split into ranges of about the requested batch size`() {
        let play = SharePlay(log: [10, 20, 30, 40, 50])
        #expect(play.fetch("a", batchSize: 20) == ["0-19×1", "20-39×1", "40-49×1"])
    }

    @Test func `released records are redelivered before new ones, with a higher delivery count`() {
        let play = SharePlay(log: [10, 20, 30])
        play.fetch("a", 10)
        play.fetch("b", 10)
        #expect(play.say("a", 0, 9, .release) == "stored")
        #expect(play.next == 0)
        #expect(play.fetch("c", 500) == ["0-9×2", "20-29×1"])
        #expect(play.next == 30)
    }

    @Test func `a fetch acquires only the available records of a partly acknowledged batch`() {
        let play = SharePlay(log: [10])
        play.fetch("a")
        play.say(
            "a", 0, 9, .accept, .release, .accept, .accept, .release, .release, .accept, .accept,
            .accept, .reject)
        #expect(play.place == 1...10)
        #expect(play.fetch("b") == ["1-1×2", "4-5×2"])
    }

    @Test func `no new records are acquired while the in-flight limit is reached`() {
        let play = SharePlay(log: [60, 120, 180]) { $0.inFlightMax = 100 }
        #expect(play.fetch("a") == ["0-119×1"])
        #expect(!play.hasRecords)
        play.say("a", 100, 109, .release)
        #expect(play.hasRecords, "released records can be acquired again")
        #expect(play.fetch("b") == ["100-109×2"])
        play.say("a", 0, 99, .accept)
        #expect(play.fetch("b") == ["120-179×1"])
    }

    @Test func `a strict fetch does not exceed the in-flight limit`() {
        let play = SharePlay(log: [60, 120]) { $0.inFlightMax = 100 }
        #expect(play.fetch("a", strict: true) == ["0-99×1"])
    }

    @Test func `an undone acquisition frees its records and does not count as a delivery`() {
        let play = SharePlay(log: [10, 20])
        play.fetch("a", 10)
        play.say("a", 0, 9, .release)
        var claim = play.partition.claim(
            ShareWish(member: "b", recordsMax: 500, isStrict: false, batchSize: 500), now: play.now)
        for batch in play.log { _ = play.partition.take(batch, for: &claim) }
        #expect(play.runs == ["0-9:b×2", "10-19:b×1"])
        play.partition.takeBack(claim)
        #expect(play.runs == ["0-9:free×1", "10-19:free×0"])
        #expect(play.fetch("c") == ["0-9×2", "10-19×1"])
    }

    @Test func `transaction markers and aborted records are never acquired`() {
        let play = SharePlay(log: [5])
        play.append(5, isVoid: true)
        play.append(1, isVoid: true)
        #expect(play.fetch("a") == ["0-4×1"])
        #expect(play.place == 0...11)
        play.append(4)
        #expect(play.fetch("a") == ["11-14×1"])
        play.say("a", 0, 4, .accept)
        #expect(play.place == 11...15)
    }

    @Test func `records removed by compaction are skipped and the start offset moves past them`() {
        let play = SharePlay(log: [10, 20, 30])
        play.fetch("a")
        play.say("a", 0, 29, .release)
        play.log.remove(at: 1)
        #expect(play.fetch("b") == ["0-9×2", "20-29×2"])
        play.say("b", 0, 9, .accept)
        #expect(play.place == 20...30)
        play.say("b", 20, 29, .release)
        play.log.removeLast()
        play.append(5)
        play.log[1] = LoggedBatch(30..<35)
        #expect(play.fetch("c") == ["30-34×1"])
        #expect(play.place == 30...35)
    }

    @Test
    func `repeatedly failing records are delivered in halves, then singly on the last attempt`() {
        let play = SharePlay(log: [8]) { $0.deliveriesMax = 5 }
        for delivery in 1...3 {
            #expect(play.fetch("a") == ["0-7×\(delivery)"])
            play.pass(.seconds(30))
        }
        #expect(play.fetch("a") == ["0-3×4"])
        #expect(play.fetch("b") == ["4-7×4"])
        play.pass(.seconds(30))
        #expect(play.fetch("a") == ["0-0×5"])
        #expect(play.fetch("b") == ["1-1×5"])
        play.pass(.seconds(30))
        #expect(play.place == 2...8, "the delivery count limit is reached")
    }

    @Test func `repeatedly failing records are not delivered together with other records`() {
        let play = SharePlay(log: [4, 8]) { $0.deliveriesMax = 4 }
        play.fetch("a", 4)
        play.say("a", 0, 3, .release)
        play.fetch("a", 4)
        play.say("a", 0, 0, .accept)
        play.say("a", 1, 3, .release)
        #expect(play.fetch("a") == ["1-2×3"], "half of the batch")
        #expect(play.fetch("a") == ["3-3×3"])
    }

    @Test func `scattered failing records of one batch are redelivered in one fetch`() {
        let play = SharePlay(log: [16, 20])
        for _ in 1...3 {
            play.fetch("a", 16)
            for offset in 0..<16 as Range<Int64> {
                play.say("a", offset, offset, offset % 2 == 0 ? .release : .accept)
            }
        }
        #expect(play.fetch("a") == stride(from: 0, to: 16, by: 2).map { "\($0)-\($0)×4" })
        play.pass(.seconds(30))
        #expect(play.fetch("a") == ["0-0×5"], "a record is delivered alone on its last attempt")
        #expect(play.fetch("a") == ["2-2×5"])
    }

    @Test
    func `a fetch from a huge batch is capped at the number of records that can be persisted`() {
        let play = SharePlay(log: [100_000])
        #expect(play.fetch("a", batchSize: 100_000) == ["0-39999×1"])
        #expect(!play.hasRecords)
        play.say("a", 0, 39_999, .accept)
        #expect(play.fetch("a", batchSize: 100_000) == ["40000-79999×1"])
    }

    @Test func `the persisted start offset moves past markers and aborted records`() {
        let play = SharePlay(log: [5])
        play.fetch("a")
        play.say("a", 0, 4, .accept)
        play.append(5, isVoid: true)
        play.append(1, isVoid: true)
        #expect(play.fetch("a") == [])
        #expect(play.stored.startOffset == 11)
        #expect(play.fetch("a") == [])
        #expect(play.writes.count == 2)
    }
}

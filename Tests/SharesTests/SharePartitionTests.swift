import Model
import TestSupport
import Testing

@testable import Shares

@Suite("SharePartition")
struct SharePartitionTests {
    @Test func `acquired records become available when their own lock expires`() {
        let play = SharePlay(log: [10, 20])
        play.fetch("a", 10)
        play.pass(.seconds(10))
        play.fetch("b", 10)
        #expect(play.partition.nextDeadline == Instant.zero + .seconds(30))
        play.pass(.seconds(20))
        #expect(play.runs == ["0-9:free×1", "10-19:b×1"])
        #expect(play.partition.nextDeadline == Instant.zero + .seconds(40))
        #expect(play.stored.batches.count == 10, "delivery counts survive a leader change")
        play.pass(.seconds(10))
        #expect(play.partition.nextDeadline == nil)
    }

    @Test func `acquired records become available when their member leaves`() {
        let play = SharePlay(log: [10, 20, 30])
        play.fetch("a", 10)
        play.fetch("b", 10)
        play.fetch("a", 10)
        play.leave("a")
        #expect(play.runs == ["0-9:free×1", "10-19:b×1", "20-29:free×1"])
        #expect(play.fetch("b") == ["0-9×2", "20-29×2"])
    }

    @Test func `records are archived when they reach the delivery count limit`() {
        let play = SharePlay(log: [10, 20]) { $0.deliveriesMax = 2 }
        play.fetch("a", 10)
        play.say("a", 0, 9, .release)
        #expect(play.fetch("a", 10) == ["0-9×2"])
        play.say("a", 0, 4, .release)
        #expect(play.place == 5...10)
        play.leave("a")
        #expect(play.place == 10...10)
        #expect(play.fetch("a") == ["10-19×1"])
    }

    @Test func `a new leader redelivers records that were never acknowledged`() {
        let play = SharePlay(log: [10, 20, 30, 40])
        play.fetch("a", 30)
        play.say("a", 10, 14, .accept)
        play.say("a", 15, 19, .release)
        let next = play.successor()
        #expect(next.runs == ["0-9:free×0", "10-14:acknowledged×1", "15-19:free×1"])
        #expect(next.fetch("b", 100) == ["0-9×1", "15-19×2", "20-39×1"])
    }

    @Test func `the share start offset advances with the log start offset`() {
        let play = SharePlay(log: [10, 20])
        play.fetch("a")
        play.say("a", 5, 9, .release)
        play.partition.logStartMoved(to: 7)
        #expect(play.runs == ["7-9:free×1", "10-19:a×1"])
        play.partition.logStartMoved(to: 50)
        #expect(play.place == 50...50)
        #expect(play.next == 50)
        play.partition.logStartMoved(to: 40)
        #expect(play.place == 50...50, "the start offset never moves back")
    }

    @Test func `persisted state beyond the end of a truncated log is ignored on load`() {
        let state = ShareState(
            stateEpoch: 2, startOffset: 5,
            batches: [
                StateBatch(8..<12, .acknowledged, deliveries: 1),
                StateBatch(15..<20, .available, deliveries: 1),
            ])
        #expect(SharePlay(log: [10], from: state).runs == ["5-7:free×0", "8-9:acknowledged×1"])
        #expect(SharePlay(log: [3], from: state).place == 3...3)
        #expect(SharePlay(log: [20], from: state).partition.stateEpoch == 2)
    }

    @Test func `truncating share state drops all batches beyond the log end`() throws {
        let state = ShareState(
            stateEpoch: 2, startOffset: 5,
            batches: [
                StateBatch(5..<6, .available, deliveries: 2),
                StateBatch(8..<12, .acknowledged, deliveries: 1),
                StateBatch(15..<20, .archived, deliveries: 1),
            ])
        #expect(state.cut(at: 20) == nil)
        let cut = try #require(state.cut(at: 10))
        #expect(cut.startOffset == 5)
        #expect(
            cut.whole
                == ShareWrite(
                    startOffset: 5, finishedCount: 2,
                    batches: [
                        StateBatch(5..<6, .available, deliveries: 2),
                        StateBatch(8..<10, .acknowledged, deliveries: 1),
                    ]))
        #expect(
            state.cut(at: 3) == ShareState(stateEpoch: 2, startOffset: 3, batches: []))
    }

    @Test func `delivery counts are persisted by a later write after a write fails`() {
        let play = SharePlay(log: [10])
        play.stores = false
        play.fetch("a")
        play.leave("a")
        for _ in 1...2 {
            #expect(play.begin())
            play.end(isStored: false)
        }
        play.fetch("b")
        #expect(play.begin())
        play.end()
        #expect(play.stored.batches.map(\.deliveries) == Array(repeating: 1, count: 10))
        #expect(!play.begin())
    }

    @Test(
        arguments: [[(3, 6)], [(5, 8), (7, 9)], [(8, 8)], [(8, 9), (5, 6)]] as [[(Int64, Int64)]])
    func `loading fails on empty, overlapping or out-of-range persisted batches`(
        ranges: [(Int64, Int64)]
    ) {
        let state = ShareState(
            stateEpoch: 0, startOffset: 5,
            batches: ranges.map {
                StateBatch(Offset($0.0)..<Offset($0.1), .available, deliveries: 1)
            })
        #expect(throws: ShareStateFault.self) {
            try SharePartition(state, log: 0...20, settings: ShareSettings())
        }
    }

    @Test func `acknowledging records one by one keeps them in at most two runs`() {
        let play = SharePlay(log: [1000])
        play.fetch("a")
        for offset in stride(from: Int64(999), through: 0, by: -1) {
            play.say("a", offset, offset, .accept)
            #expect(play.partition.runCount <= 2)
        }
        #expect(play.place == 1000...1000)
    }

    @Test func `released records are persisted as available even if already acquired again`() {
        let play = SharePlay(log: [10])
        play.stores = false
        play.fetch("a")
        play.leave("a")
        play.fetch("b")
        play.begin()
        #expect(
            play.writes == [
                ShareWrite(
                    startOffset: 0, finishedCount: 0,
                    batches: [StateBatch(0..<10, .available, deliveries: 1)])
            ])
    }

    /// Members randomly fetch, acknowledge, leave and time out, and the leader changes. In the end every record is
    /// accepted, and no record's acceptance was confirmed twice.
    @Test(arguments: 1...40)
    func `every record is accepted exactly once under random timeouts and failovers`(seed: UInt64) {
        var random = PRNG(seed: seed)
        var play = SharePlay(log: []) {
            $0.inFlightMax = 50; $0.deliveriesMax = 1000
        }
        var accepted: Set<Int64> = []
        var held: [Identifier: [AcquiredRecords]] = [:]
        for _ in 0..<3000 {
            let member: Identifier = ["a", "b", "c"][random.below(3)]
            if play.log.count < 60 { play.append(Int64(1 + random.below(9))) }
            switch random.below(12) {
            case 0, 1, 2, 3:
                held[member, default: []] += play.fetchRecords(
                    member, 1 + random.below(20), strict: random.below(2) == 0, batchSize: 5)
            case 4, 5, 6, 7:
                guard let records = held[member]?.popLast() else { continue }
                let last = records.end.rawValue - 1
                // Records below the start offset are already finished, so acknowledging them has no effect.
                let first = max(records.first, play.partition.startOffset).rawValue
                guard play.say(member, records.first.rawValue, last, .accept) == "stored" else {
                    continue
                }
                for offset in first...last {
                    #expect(accepted.insert(offset).inserted, "accepted once")
                }
            case 8: play.pass(.seconds(16))
            case 9:
                play.leave(member)
                held[member] = nil
            case 10:
                guard let records = held[member]?.popLast() else { continue }
                play.say(member, records.first.rawValue, records.first.rawValue, .release)
            default: if random.below(20) == 0 { play = play.successor() }
            }
        }
        play.pass(.seconds(30))
        while case let records = play.fetchRecords("a"), !records.isEmpty {
            for one in records {
                play.say("a", one.first.rawValue, one.end.rawValue - 1, .accept)
                for offset in one.first.rawValue..<one.end.rawValue {
                    #expect(accepted.insert(offset).inserted, "accepted once")
                }
            }
        }
        #expect(accepted.count == Int(play.log.last?.end.rawValue ?? 0))
        #expect(play.partition.startOffset == play.log.last?.end)
    }
}

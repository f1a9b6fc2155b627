import Model
import TestSupport
import Testing

@testable import Shares

@Suite("Archiving through a dead-letter topic")
struct DeadLetterTests {
    private let fixture = SharePartitionFixture(log: [4]) {
        $0.deadLetterTopic = "dlq.orders"
        $0.deliveryCountLimit = 2
    }

    private func letters(_ fixture: SharePartitionFixture, atMost count: Int64 = 100) -> [String] {
        fixture.partition.deadLetters(atMost: count).map {
            "\($0.offsets.lowerBound.rawValue)..<\($0.offsets.upperBound.rawValue) \($0.cause)×\($0.deliveryCount)"
        }
    }

    @Test func `a rejected record holds the start offset until its dead letter is written`() {
        fixture.fetch("a")
        #expect(fixture.acknowledge("a", 0, 3, .accept, .reject, .gap, .accept) == "stored")
        #expect(letters(fixture) == ["1..<2 rejected×1"])
        #expect(fixture.stored.startOffset == 1)
        #expect(fixture.writes.last?.finishedCount == 2)
        #expect(fixture.fetch("b") == [])
        fixture.partition.archiveDeadLetters([1..<2])
        fixture.advanceTime(.zero)
        #expect(fixture.stored.startOffset == 4)
        #expect(!fixture.partition.hasDeadLetters)
    }

    @Test func `a dead letter is not written before its archiving state is persisted`() {
        fixture.fetch("a")
        fixture.acknowledge("a", 0, 3, .release)
        fixture.fetch("a")
        fixture.stores = false
        fixture.advanceTime(.seconds(31))
        #expect(fixture.partition.hasDeadLetters)
        fixture.begin()
        #expect(letters(fixture) == [])
        fixture.end(isStored: false)
        #expect(letters(fixture) == [])
        fixture.begin()
        fixture.end()
        #expect(letters(fixture, atMost: 3) == ["0..<3 deliveryCountExceeded×2"])
    }

    @Test func `a rejection that could not be persisted leaves the record acquired`() {
        fixture.fetch("a")
        fixture.stores = false
        fixture.acknowledge("a", 0, 1, .reject)
        fixture.begin()
        fixture.end(isStored: false)
        #expect(fixture.runs == ["0-3:a×1"])
    }

    @Test func `a new leader resumes the dead letters and does not deliver them`() {
        fixture.fetch("a")
        fixture.acknowledge("a", 0, 3, .reject, .release, .release, .accept)
        fixture.fetch("a")
        fixture.acknowledge("a", 1, 2, .release, .reject)
        #expect(
            letters(fixture) == [
                "0..<1 rejected×1", "1..<2 deliveryCountExceeded×2", "2..<3 rejected×2",
            ])
        let next = fixture.failOver()
        #expect(next.fetch("b") == [])
        #expect(letters(next) == ["0..<1 rejected×1", "1..<3 deliveryCountExceeded×2"])
    }

    @Test func `dead letters that the log deleted during the write are ignored`() {
        fixture.fetch("a")
        fixture.acknowledge("a", 0, 2, .reject)
        fixture.partition.logStartMoved(to: 2)
        fixture.partition.archiveDeadLetters([0..<3])
        #expect(fixture.runs == ["3-3:a×1"])
    }
}

import StreamsCore
import Testing

@testable import StreamsRuntime

@Suite("Origins of unacknowledged records")
struct InFlightRecordsTests {
    private let record = OutputRecord(
        topic: "out", origin: OutputOrigin(purpose: .sink, processor: "sink"))

    @Test func `a token identifies the task and the exact input position of a reused record`() {
        var inFlight = InFlightRecords()
        var sent: [(token: UInt64, task: StreamTaskID, input: InputPosition?)] = []
        for partition: Int32 in [0, 1, 0] {
            let task = StreamTaskID(subtopology: 2, partition: partition)
            let inputs = [0, 7, (1 << 32) - 1, 1 << 32, Int64.max, -1].flatMap { offset in
                ["a", "b"].map { InputPosition(topic: $0, partition: partition, offset: offset) }
            }
            for input in inputs.map(Optional.some) + [nil] {
                record.origin.input = input
                sent.append((inFlight.token(for: record, of: task), task, input))
            }
        }
        for (token, task, input) in sent {
            let found = inFlight.origin(of: token)
            #expect(found.task == task && found.origin.input == input)
            #expect(found.origin.purpose == .sink && found.origin.processor == "sink")
        }
    }

    @Test func `the origins are removed only when no record is unacknowledged`() {
        var inFlight = InFlightRecords()
        let (old, new) = (
            StreamTaskID(subtopology: 0, partition: 0), StreamTaskID(subtopology: 1, partition: 0)
        )
        let token = inFlight.token(for: record, of: old)
        inFlight.count = 1
        inFlight.removeUnusedSources()
        #expect(inFlight.origin(of: token).task == old)
        inFlight.count = 0
        inFlight.removeUnusedSources()
        let reused = inFlight.token(for: record, of: new)
        #expect(reused == token && inFlight.origin(of: reused).task == new)
    }
}

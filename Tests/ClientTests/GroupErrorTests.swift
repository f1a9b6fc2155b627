import Bytes
import ClientCore
import Model
import TestSupport
import Testing
import Wire
import WireMessages

@Suite("Errors of group operations")
struct GroupErrorTests {
    static let partition = TopicPartition("t", 0)

    @Test func `an offset fetch that times out reports its time limit`() throws {
        var harness = ClientTestHarness.group()
        harness.core.committed(
            [Self.partition], operationID: 1, within: .seconds(5), now: harness.now)
        try harness.advanceTime(by: .seconds(6))
        #expect(
            harness.offsetFetchErrors[1]
                == .timedOut(operation: "reading committed offsets", limit: .seconds(5), cause: nil)
        )
    }
}

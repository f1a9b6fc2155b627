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

    @Test func `the timeout error of an offset fetch includes the timeout duration`() throws {
        var harness = ClientTestHarness.group()
        harness.core.committed(
            [Self.partition], operationID: 1, within: .seconds(5), now: harness.now)
        try harness.advanceTime(by: .seconds(6))
        #expect(
            harness.offsetFetchErrors[1]
                == .timedOut(operation: "reading committed offsets", limit: .seconds(5), cause: nil)
        )
    }

    @Test func `a malformed OffsetCommit response is reported with the name of the API`() throws {
        var harness = ClientTestHarness.group()
        harness.core.assign([(Self.partition, .offset(3))])
        harness.core.commit(
            [Self.partition: CommittedOffset(3)], operationID: 1, within: .seconds(5),
            now: harness.now)
        try harness.run()
        try harness.respondToFindCoordinator()
        let (item, _) = try harness.takeRequest(OffsetCommitRequest.self)
        let frame = try encodeResponse(
            OffsetCommitResponse(), version: item.header.requestApiVersion,
            correlationID: item.header.correlationID)
        // Keep the correlation ID, the header's tagged fields and one byte of the body.
        let truncated = frame[4..<10]
        harness.core.received([truncated], on: item.connection, now: harness.now)
        try harness.run()
        let error = try #require(harness.commits[1].flatMap { $0 })
        #expect(error.description.hasPrefix("the OffsetCommit response is malformed"))
    }
}

import ClientCore
import Model
import TestSupport
import Testing
import Wire
import WireMessages

@testable import ClientRuntime

@Suite("Retries after an unknown outcome")
struct UnknownOutcomeTests {
    private func call(_ request: some RequestMessage, on harness: inout ClientTestHarness) -> CallID
    {
        harness.core.call(
            OutgoingRequest(request), to: .node(2), within: .seconds(30), now: harness.now)
    }

    @Test
    func `the client flags a response as retried if the response to an earlier attempt was lost`()
        throws
    {
        var harness = ClientTestHarness(ClientTestHarness.Cluster())
        let id = call(CreateTopicsRequest(), on: &harness)
        try harness.run()
        harness.breakConnections(to: 2)
        try harness.advanceTime(by: .seconds(2))
        let (item, _) = try harness.takeRequest(CreateTopicsRequest.self)
        try harness.reply(item, CreateTopicsResponse())
        #expect(harness.callResponses[id]?.isRetry == true)
    }

    @Test func `the client does not flag a response as retried if no earlier attempt was sent`()
        throws
    {
        var harness = ClientTestHarness(ClientTestHarness.Cluster())
        harness.cluster.unreachable = [2]
        let id = call(CreateTopicsRequest(), on: &harness)
        try harness.advanceTime(by: .seconds(1))
        harness.cluster.unreachable = []
        try harness.advanceTime(by: .seconds(5))
        let (item, _) = try harness.takeRequest(CreateTopicsRequest.self)
        try harness.reply(item, CreateTopicsResponse())
        #expect(harness.callResponses[id]?.isRetry == false)
    }

    @Test func `a CreateDelegationToken request is not resent after its response is lost`() throws {
        var harness = ClientTestHarness(ClientTestHarness.Cluster())
        let id = call(CreateDelegationTokenRequest(), on: &harness)
        try harness.run()
        #expect(harness.hasPendingRequest(.createDelegationToken))
        harness.breakConnections(to: 2)
        try harness.advanceTime(by: .seconds(2))
        #expect(!harness.hasPendingRequest(.createDelegationToken))
        let error = try #require(harness.callResults[id].flatMap { $0 })
        #expect(error.description.hasSuffix("closed: reset"))
    }

    /// Records `codes` as the results of successive attempts at a topic operation. Returns whether the last error may
    /// have been caused by an earlier attempt.
    private func isAttributed(
        _ kind: TopicOperationRetryState.Kind, before: TopicOperationRetryState.TopicState,
        _ codes: [ErrorCode],
        afterLostResponse: Bool = false
    ) -> Bool {
        var change = TopicOperationRetryState(kind, before: before)
        for code in codes { change.record(code, afterLostResponse: afterLostResponse) }
        return codes.last.map { change.mayBeCausedByEarlierAttempt($0) } ?? false
    }

    @Test(arguments: [ErrorCode.none, .requestTimedOut, .notController])
    func `a CreateTopics retry succeeds if an earlier attempt may have created the topic`(
        first: ErrorCode
    ) {
        #expect(isAttributed(.create, before: .absent, [first, .topicAlreadyExists]))
    }

    @Test
    func `a CreateTopics retry after a lost response fails only if the topic existed beforehand`() {
        let codes = [ErrorCode.topicAlreadyExists]
        #expect(isAttributed(.create, before: .absent, codes, afterLostResponse: true))
        #expect(!isAttributed(.create, before: .partitions(1), codes, afterLostResponse: true))
    }

    @Test func `creating an existing topic fails if no earlier attempt could have created it`() {
        #expect(!isAttributed(.create, before: .absent, [.topicAlreadyExists]))
        #expect(
            !isAttributed(
                .create, before: .absent, [.throttlingQuotaExceeded, .topicAlreadyExists]))
    }

    @Test func `a DeleteTopics retry after a timeout fails only if the topic never existed`() {
        let codes = [ErrorCode.requestTimedOut, .unknownTopicOrPartition]
        #expect(isAttributed(.delete, before: .partitions(1), codes))
        #expect(!isAttributed(.delete, before: .absent, codes))
    }

    @Test
    func
        `a CreatePartitions retry after a timeout fails only if the partitions existed beforehand`()
    {
        let codes = [ErrorCode.requestTimedOut, .invalidPartitions]
        #expect(isAttributed(.addPartitions(total: 3), before: .partitions(2), codes))
        #expect(!isAttributed(.addPartitions(total: 3), before: .partitions(3), codes))
    }
}

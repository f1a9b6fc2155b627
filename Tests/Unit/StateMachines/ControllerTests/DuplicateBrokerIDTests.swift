import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

/// Registrations of a second process with the ID of broker 1 (docs/design/replication.md).
@Suite struct DuplicateBrokerIDTests {
    private static let processID = UUID(high: 77, low: 77)

    /// Returns a cluster in which broker 1 is running, and the request of a second process at another address.
    private func setUp(isClone: Bool = true) throws -> (ControllerFixture, BrokerRegistrationParams)
    {
        var cluster = ControllerFixture(elr: true)
        try cluster.start([1])
        var request = cluster.request(1, incarnation: 2)
        request.endpoints = [Endpoint(listener: "PLAINTEXT", host: "other", port: 9_092)]
        if !isClone { request.directories = [ControllerFixture.directory(1, 5)] }
        request.process = BrokerProcess(id: Self.processID, followsCleanShutdown: false)
        return (cluster, request)
    }

    private func isAccepted(_ request: BrokerRegistrationParams, by cluster: ControllerFixture)
        -> Bool
    {
        var copy = cluster
        return rejection { try copy.register(request) } == nil
    }

    private func echo(in cluster: inout ControllerFixture) throws {
        let listed = try cluster.heartbeat(1).rejectedProcesses
        var heartbeat = BrokerHeartbeat(
            broker: 1, epoch: cluster.image.broker(1)?.epoch ?? .none,
            metadataOffset: cluster.nextOffset - 1)
        heartbeat.echoedProcessIDs = listed.map(\.processID)
        _ = try cluster.controller.heartbeat(heartbeat, now: cluster.now)
    }

    @Test(arguments: [true, false])
    func `a paused broker keeps its ID for thirty seconds against a process at another address`(
        isClone: Bool
    ) throws {
        var (cluster, request) = try setUp(isClone: isClone)
        _ = try cluster.advanceTime(.seconds(29))
        #expect(!isAccepted(request, by: cluster))
        _ = try cluster.advanceTime(.seconds(1))
        #expect(isAccepted(request, by: cluster))
    }

    @Test func `a new controller keeps a broker's ID for nine seconds without a heartbeat`() throws
    {
        var (cluster, request) = try setUp()
        cluster.controller.resign()
        _ = cluster.controller.becomeActive(term: 2, now: cluster.now, bootstrap: [])
        #expect(isAccepted(cluster.request(1, incarnation: 3), by: cluster))
        _ = try cluster.advanceTime(.seconds(8))
        #expect(!isAccepted(request, by: cluster))
        _ = try cluster.advanceTime(.seconds(1))
        #expect(isAccepted(request, by: cluster))
    }

    @Test func `the broker of the only controller can return at another address at once`() throws {
        var cluster = ControllerFixture(elr: true)
        try cluster.start([100])
        cluster.controller.resign()
        _ = cluster.controller.becomeActive(term: 2, now: cluster.now, bootstrap: [])
        var request = cluster.request(100, incarnation: 2)
        request.endpoints = [Endpoint(listener: "PLAINTEXT", host: "other", port: 9_092)]
        #expect(isAccepted(request, by: cluster))
    }

    @Test func `a killed broker can return at another address as soon as it is fenced`() throws {
        var (cluster, request) = try setUp()
        cluster.controller.connectionLost(by: 1, wasClosed: true, now: cluster.now)
        #expect(!isAccepted(request, by: cluster))
        _ = try cluster.advanceTime(.milliseconds(300))
        #expect(isAccepted(request, by: cluster))
    }

    @Test
    func `a process that ran at the same time as the broker is rejected after the broker exits`()
        throws
    {
        var (cluster, request) = try setUp()
        let isDuplicateAtFirst = cluster.controller.recordRejection(of: request, now: cluster.now)
        try echo(in: &cluster)
        let isDuplicate = cluster.controller.recordRejection(of: request, now: cluster.now)
        #expect(!isDuplicateAtFirst && isDuplicate)
        let listed = try cluster.heartbeat(1).rejectedProcesses
        #expect(listed.filter(\.isDuplicate).map(\.address) == ["other:9092"])
        try cluster.heartbeat(1, shutdown: true)
        #expect(!isAccepted(request, by: cluster))
    }

    @Test func `a late heartbeat of a killed process does not make its restart a duplicate`() throws
    {
        var (cluster, request) = try setUp()
        _ = cluster.controller.recordRejection(of: request, now: cluster.now)
        try cluster.heartbeat(1)
        let isDuplicate = cluster.controller.recordRejection(of: request, now: cluster.now)
        #expect(!isDuplicate)
    }

    @Test func `a process that reports being a duplicate is rejected by any controller`() throws {
        var (cluster, request) = try setUp()
        request.process?.isDuplicate = true
        _ = try cluster.advanceTime(.seconds(60))
        #expect(!isAccepted(request, by: cluster))
    }

    @Test func `a clone that inherited the incarnation ID cannot amend a running broker`() throws {
        var (cluster, request) = try setUp()
        request.incarnationID = cluster.request(1).incarnationID
        try cluster.heartbeat(1)
        #expect(!isAccepted(request, by: cluster))
    }

    @Test func `the controller tracks a limited number of rejected processes for a limited time`()
        throws
    {
        var (cluster, request) = try setUp()
        for number in 0..<UInt64(100) {
            request.process?.id = UUID(high: 5, low: number)
            _ = cluster.controller.recordRejection(of: request, now: cluster.now)
        }
        let listed = try cluster.heartbeat(1).rejectedProcesses
        #expect(listed.count == RejectedProcess.countMax)
        _ = try cluster.advanceTime(.seconds(6), alive: [1])
        let later = try cluster.heartbeat(1).rejectedProcesses
        #expect(later.isEmpty)
    }
}

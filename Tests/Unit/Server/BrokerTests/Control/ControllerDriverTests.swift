import Configuration
import Controller
import Metadata
import Model
import Telemetry
import TestSupport
import Testing
import WireMessages

@testable import KRaftServer
@testable import KafkaAPIs

@Suite("ControllerDriver")
struct ControllerDriverTests {
    private let loop = ManualLoop()
    private let log = MemoryRecordLog()
    private let driver: ControllerDriver

    init() {
        var settings = ControllerSettings(
            nodeID: BrokerID(1), clusterID: "cluster", broker: BrokerSettings())
        settings.noOpInterval = nil
        driver = ControllerDriver(
            settings, bootstrap: BootstrapRecords.standard, loop: loop,
            logging: Logging(level: .error, clock: { Timestamp(0) }, sink: { _ in }),
            metrics: Metrics(), seed: 1)
        driver.records = log
    }

    private func lead(in term: Int32 = 1) {
        log.leadingTerm = Term(term)
        driver.leadershipChanged(to: BrokerID(1), in: Term(term))
        driver.leadershipActive(in: Term(term))
    }

    private func loseLeadership() {
        log.leadingTerm = nil
        log.truncate()
        log.completeConfirmations()
        driver.leadershipChanged(to: BrokerID(2), in: Term(9))
    }

    private func register(
        _ broker: Int32, incarnation: UInt64 = 1,
        _ completion: @escaping (BrokerRegistrationResponse) -> Void
    ) {
        var request = BrokerRegistrationRequest()
        request.brokerID = broker
        request.clusterID = "cluster"
        request.incarnationID = UUID(high: UInt64(broker), low: incarnation)
        request.logDirs = [UUID(high: 1_000, low: UInt64(broker) + 1_000)]
        request.features = BootstrapRecords.supported.map {
            var feature = BrokerRegistrationRequest.Feature()
            feature.name = $0.name
            feature.minSupportedVersion = $0.levels.lowerBound
            feature.maxSupportedVersion = $0.levels.upperBound
            return feature
        }
        BrokerRegistrationHandler.handle(request, version: 4, driver, completion: completion)
    }

    private func heartbeat(
        _ broker: Int32, epoch: Int64, _ completion: @escaping (BrokerHeartbeatResponse) -> Void
    ) {
        var request = BrokerHeartbeatRequest()
        request.brokerID = broker
        request.brokerEpoch = epoch
        request.currentMetadataOffset = log.logEndOffset.rawValue - 1
        let queued = driver.sessions.enqueue(BrokerHeartbeatHandler.parse(request), at: loop.now)
        BrokerHeartbeatHandler.handle(queued, of: request, driver, completion: completion)
    }

    /// Records the arrival of a heartbeat of broker 5, which the controller does not handle yet.
    private func enqueue(epoch: Int64, wantsFence: Bool = false)
        -> BrokerSessionTable.QueuedHeartbeat
    {
        let request = BrokerHeartbeat(
            broker: BrokerID(5), epoch: BrokerEpoch(epoch), metadataOffset: log.logEndOffset - 1,
            wantsFence: wantsFence)
        return driver.sessions.enqueue(request, at: loop.now)
    }

    /// Registers and unfences a broker, with everything committed.
    private func start(_ broker: Int32) throws -> Int64 {
        var epoch: Int64?
        register(broker) { epoch = $0.brokerEpoch }
        log.commit(to: driver)
        var isFenced: Bool?
        heartbeat(broker, epoch: try #require(epoch)) { isFenced = $0.isFenced }
        log.commit(to: driver)
        #expect(isFenced == false)
        return try #require(epoch)
    }

    private func createTopic(
        _ name: Identifier, timeoutMs: Int32 = 60_000,
        _ completion: @escaping (CreateTopicsResponse) -> Void
    ) {
        var topic = CreateTopicsRequest.CreatableTopic()
        topic.name = name
        topic.numPartitions = 1
        topic.replicationFactor = 1
        var request = CreateTopicsRequest()
        request.topics = [topic]
        request.timeoutMs = timeoutMs
        CreateTopicsHandler.handle(request, version: 7, driver, completion: completion)
    }

    @Test(arguments: [(400, false), (600, true)])
    func `a heartbeat response waits for the voters if their last confirmation is too old`(
        ageMs: Int, waits: Bool
    ) throws {
        lead()
        log.commit(to: driver)
        let epoch = try start(5)
        let end = log.logEndOffset
        log.confirmedAt = loop.now
        loop.pause(for: .milliseconds(ageMs))
        var errors: [ErrorCode] = []
        heartbeat(5, epoch: epoch) { errors.append($0.errorCode) }
        #expect(errors.isEmpty == waits)
        log.confirmedAt = loop.now
        #expect(errors == [.none] && log.logEndOffset == end)
    }

    @Test func `a deposed controller rejects the heartbeats that wait for a confirmation`() throws {
        lead()
        log.commit(to: driver)
        let epoch = try start(5)
        log.confirmedAt = loop.now - .seconds(1)
        var errors: [ErrorCode] = []
        heartbeat(5, epoch: epoch) { errors.append($0.errorCode) }
        loseLeadership()
        #expect(errors == [.notController])
    }

    @Test func `a broker is not fenced while its heartbeat waits for a confirmation`() throws {
        lead()
        log.commit(to: driver)
        let epoch = try start(5)
        log.confirmedAt = loop.now - .seconds(1)
        heartbeat(5, epoch: epoch) { _ in }
        loop.advance(.seconds(5))
        log.commit(to: driver)
        #expect(driver.image.broker(BrokerID(5))?.isFenced == false)
    }

    @Test func `a long replay before the activation does not use up the brokers' grace period`()
        throws
    {
        lead()
        log.commit(to: driver)
        _ = try start(5)
        loseLeadership()
        loop.iterationTime = .milliseconds(600)
        lead(in: 10)
        loop.advance(.milliseconds(400))
        log.commit(to: driver)
        #expect(driver.image.broker(BrokerID(5))?.isFenced == false)
    }

    @Test(arguments: [false, true])
    func `long work before a heartbeat response does not use up the broker's session`(
        isDelayed: Bool
    ) throws {
        lead()
        log.commit(to: driver)
        let epoch = try start(5)
        if isDelayed {
            log.confirmedAt = loop.now - .seconds(1)
            heartbeat(5, epoch: epoch) { _ in }
        }
        loop.iterationTime = .milliseconds(2_100)
        if isDelayed { log.confirmedAt = loop.now } else { heartbeat(5, epoch: epoch) { _ in } }
        loop.advance(.milliseconds(400))
        log.commit(to: driver)
        #expect(driver.image.broker(BrokerID(5))?.isFenced == false)
    }

    @Test func `the controller does not fence a broker whose heartbeat is still queued`() throws {
        lead()
        log.commit(to: driver)
        let queued = enqueue(epoch: try start(5))
        loop.advance(.seconds(5))
        log.commit(to: driver)
        #expect(driver.image.broker(BrokerID(5))?.isFenced == false)
        #expect(driver.sessions.grant(for: queued)?.reply.isFenced == false)
        driver.heartbeat(queued) { _ in }
        loop.advance(.seconds(31))
        log.commit(to: driver)
        #expect(driver.image.broker(BrokerID(5))?.isFenced == true)
    }

    @Test func `a session grants no lease once the record that fences the broker is appended`()
        throws
    {
        lead()
        log.commit(to: driver)
        let epoch = try start(5)
        loop.advance(.milliseconds(2_100))
        #expect(driver.image.broker(BrokerID(5))?.isFenced == false)
        #expect(driver.sessions.grant(for: enqueue(epoch: epoch)) == nil)
    }

    @Test func `a session grants no lease while a request for fencing is queued`() throws {
        lead()
        log.commit(to: driver)
        let epoch = try start(5)
        let queued = [enqueue(epoch: epoch, wantsFence: true), enqueue(epoch: epoch)]
        #expect(queued.allSatisfy { driver.sessions.grant(for: $0) == nil })
    }

    @Test func `the end of the term closes all sessions`() throws {
        lead()
        log.commit(to: driver)
        let queued = enqueue(epoch: try start(5))
        #expect(driver.sessions.grant(for: queued) != nil)
        loseLeadership()
        #expect(driver.sessions.grant(for: queued) == nil)
    }

    @Test func `a heartbeat of an open session does not wait for the commit of other changes`()
        throws
    {
        lead()
        log.commit(to: driver)
        let epoch = try start(5)
        createTopic("a") { _ in }
        var errors: [ErrorCode] = []
        heartbeat(5, epoch: epoch) { errors.append($0.errorCode) }
        #expect(errors == [.none])
    }

    @Test func `the controller responds only after the records are committed`() throws {
        lead()
        log.commit(to: driver)
        _ = try start(5)
        var responses: [CreateTopicsResponse] = []
        createTopic("a") { responses.append($0) }
        #expect(responses.isEmpty)
        // A response that depends on an uncommitted change also waits for the commit.
        createTopic("a") { responses.append($0) }
        #expect(responses.isEmpty && driver.image.topicCount == 0)
        log.commit(to: driver)
        #expect(responses.map { $0.topics[0].errorCode } == [.none, .topicAlreadyExists])
        #expect(driver.image.topicCount == 1)
        createTopic("a") { responses.append($0) }
        #expect(responses.count == 3)
    }

    @Test func `the controller rejects a change too large for one batch without changing state`() {
        lead()
        log.commit(to: driver)
        let end = log.logEndOffset
        var request = ControllerRegistrationRequest()
        request.controllerID = 7
        request.features = BootstrapRecords.supported.map {
            .init(
                name: $0.name, minSupportedVersion: $0.levels.lowerBound,
                maxSupportedVersion: $0.levels.upperBound)
        }
        var errors: [ErrorCode] = []
        for (hostBytes, count) in [(32_000, 300), (32_768, 1), (9, 1)] {
            #expect(log.logEndOffset == end && driver.image.controller(BrokerID(7)) == nil)
            let host = String(repeating: "h", count: hostBytes)
            request.listeners = (0..<count).map { .init(name: "L\($0)", host: host, port: 1) }
            ControllerRegistrationHandler.handle(request, version: 0, driver) {
                errors.append($0.errorCode)
            }
            log.commit(to: driver)
        }
        #expect(errors == [.recordListTooLarge, .invalidRequest, .none])
    }

    @Test func `the first active controller writes the bootstrap feature levels`() {
        lead()
        log.commit(to: driver)
        #expect(driver.image.metadataVersion == .defaultForNewCluster)
        // The log holds the feature levels plus the cluster-wide `min.insync.replicas` that ELR requires.
        #expect(log.logEndOffset.rawValue == Int64(BootstrapRecords.levels.count) + 1)
    }

    @Test func `an inactive controller returns NOT_CONTROLLER`() {
        var response: CreateTopicsResponse?
        createTopic("a") { response = $0 }
        #expect(response?.topics.map(\.errorCode) == [.notController])
        var registration: BrokerRegistrationResponse?
        register(5) { registration = $0 }
        #expect(registration?.errorCode == .notController)
        #expect(loop.armedCount == 0)
    }

    @Test
    func
        `a controller that loses leadership fails pending requests and discards uncommitted state`()
        throws
    {
        lead()
        log.commit(to: driver)
        _ = try start(5)
        let before = driver.image
        var response: CreateTopicsResponse?
        createTopic("a") { response = $0 }
        loseLeadership()
        #expect(response?.topics.map(\.errorCode) == [.notController])
        #expect(!driver.isActive && driver.image == before)
        // The controller follows the new leader's log and can become active again.
        lead(in: 10)
        #expect(driver.isActive)
        createTopic("a") { response = $0 }
        log.commit(to: driver)
        #expect(response?.topics.map(\.errorCode) == [.none])
    }

    @Test func `a controller does not stay active if the log rejects its first append`() {
        log.leadingTerm = nil
        driver.leadershipChanged(to: BrokerID(1), in: Term(1))
        driver.leadershipActive(in: Term(1))
        #expect(!driver.isActive)
    }

    @Test
    func `a controller request that is not committed within its timeout gets REQUEST_TIMED_OUT`()
        throws
    {
        lead()
        log.commit(to: driver)
        _ = try start(5)
        var responses: [ErrorCode] = []
        createTopic("a", timeoutMs: 100) { responses.append($0.topics[0].errorCode) }
        loop.advance(.milliseconds(99))
        #expect(responses == [])
        loop.advance(.milliseconds(1))
        #expect(responses == [.requestTimedOut])
        log.commit(to: driver)
        #expect(responses == [.requestTimedOut])
    }

    /// A client that does not want to wait sends a timeout of 0, but it still needs the validation errors.
    @Test func `a controller request with a timeout of 0 still returns validation errors`() throws {
        lead()
        log.commit(to: driver)
        _ = try start(5)
        createTopic("known") { _ in }
        log.commit(to: driver)
        let names = ["new", "not allowed", "known"]
        var request = CreateTopicsRequest()
        request.timeoutMs = 0
        request.topics = names.map {
            var topic = CreateTopicsRequest.CreatableTopic()
            topic.name = Identifier($0)
            topic.numPartitions = 1
            topic.replicationFactor = 1
            return topic
        }
        var created: [ErrorCode] = []
        CreateTopicsHandler.handle(request, version: 7, driver) {
            created = $0.topics.map(\.errorCode)
        }
        loop.advance(.zero)
        #expect(created == [.requestTimedOut, .invalidTopicException, .topicAlreadyExists])
        log.commit(to: driver)
        #expect(driver.image.topicID(named: "new") != nil)
        #expect(driver.image.topicCount == 2)

        var deletion = DeleteTopicsRequest()
        deletion.timeoutMs = 0
        deletion.topicNames = ["new", "gone"]
        var deleted: [ErrorCode] = []
        DeleteTopicsHandler.handle(deletion, version: 5, driver, nil) {
            deleted = $0.responses.map(\.errorCode)
        }
        loop.advance(.zero)
        #expect(deleted == [.requestTimedOut, .unknownTopicOrPartition])
        log.commit(to: driver)
        #expect(driver.image.topicCount == 1)
    }

    @Test func `the controller fences a broker after a session timeout or a closed connection`()
        throws
    {
        lead()
        log.commit(to: driver)
        let epoch = try start(5)
        _ = try start(6)
        loop.advance(.milliseconds(1_500))
        heartbeat(5, epoch: epoch) { #expect($0.errorCode == .none) }
        loop.advance(.milliseconds(600))
        log.commit(to: driver)
        #expect(driver.image.broker(BrokerID(5))?.isFenced == false)
        #expect(driver.image.broker(BrokerID(6))?.isFenced == true)
        driver.connectionLost(by: BrokerID(5), wasClosed: true)
        loop.advance(.milliseconds(300))
        log.commit(to: driver)
        #expect(driver.image.broker(BrokerID(5))?.isFenced == true)
    }

    @Test func `the controller retries fencing a broker after the log rejects the append`() throws {
        lead()
        log.commit(to: driver)
        _ = try start(5)
        log.leadingTerm = nil
        loop.advance(.milliseconds(2_100))
        #expect(driver.isActive)
        log.leadingTerm = Term(1)
        loop.advance(ControllerDriver.retryBackoff)
        log.commit(to: driver)
        #expect(driver.image.broker(BrokerID(5))?.isFenced == true)
    }

    @Test func `the controller restores its metadata image from a snapshot`() throws {
        lead()
        log.commit(to: driver)
        _ = try start(5)
        let snapshot = driver.image.snapshot()
        let position = driver.image.position
        let before = driver.image
        loseLeadership()
        driver.snapshotLoaded(snapshot, endingAt: position)
        #expect(driver.image == before)
    }
}

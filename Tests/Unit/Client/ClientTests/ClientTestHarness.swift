import Bytes
import ClientCore
import Model
import Records
import TestSupport
import Testing
import Wire
import WireMessages

/// A test harness that runs a `ClientStateMachine` against a scripted cluster. It completes connections and responds to
/// ApiVersions, Metadata and InitProducerId according to `cluster`. All other requests wait in `pendingRequests` until
/// the test responds to them.
struct ClientTestHarness {
    struct PendingRequest {
        let connection: ConnectionID
        let node: BrokerID
        let header: RequestHeader
        let body: SharedBytes

        func request<M: RequestMessage>(_ type: M.Type = M.self) throws -> M {
            var reader = ByteReader(body)
            return try M(from: &reader, version: header.requestApiVersion)
        }
    }

    struct Cluster {
        var nodes: [BrokerID] = [1, 2, 3]
        /// The leader of each partition, by topic.
        var topics: [Identifier: [BrokerID]] = [:]
        /// The metadata error to return for each topic that is not in `topics`.
        var topicErrors: [Identifier: ErrorCode] = [:]
        var epochs: [TopicPartition: LeaderEpoch] = [:]
        var unreachable: Set<BrokerID> = []
        /// Nodes whose connection attempts neither succeed nor fail, as if the machine had disappeared.
        var stalled: Set<BrokerID> = []
        /// Nodes that accept connections but never respond.
        var hanging: Set<BrokerID> = []
        var producerID: Int64 = 7_000
        /// The error code in InitProducerId responses.
        var initProducerIDError = ErrorCode.none
        /// The finalized level of `transaction.version`.
        var transactionVersion: Int16 = 2
        /// Overrides of the advertised version range of an API.
        var versions: [ApiKey: ClosedRange<Int16>] = [:]
        /// The APIs that the nodes do not advertise.
        var missing: Set<ApiKey> = []
        /// If false, Metadata requests also wait in `pendingRequests`.
        var respondsToMetadata = true

        /// The number of times that all topics were deleted and created again, which changes their IDs.
        var recreationCount: UInt64 = 0

        func id(of topic: Identifier) -> UUID {
            UUID(
                high: 77 + recreationCount,
                low: UInt64(topic.utf8.reduce(1000) { $0 * 31 + UInt64($1) }))
        }
        static func port(of node: BrokerID) -> UInt16 { UInt16(9000 + node.rawValue) }
    }

    var core: ClientStateMachine
    var cluster: Cluster
    var now = Instant.zero
    var pendingRequests: [PendingRequest] = []
    /// Metadata requests that wait behind a pending request on their connection, because servers respond in order.
    var held: [PendingRequest] = []
    var deliveries: [DeliveryReport] = []
    var callResults: [CallID: ClientError?] = [:]
    var callResponses: [CallID: CallResponse] = [:]
    var notifications: [String] = []
    var events: [ClientEvent] = []
    var rebalances: [RebalanceEvent] = []
    var commits: [UInt64: ClientError?] = [:]
    var transactionResults: [UInt64: ClientError?] = [:]
    var committed: [UInt64: [TopicPartition: CommittedOffset]] = [:]
    var offsetFetchErrors: [UInt64: ClientError] = [:]
    /// The acknowledgement results as `topic-partition:first-last=type`, followed by the error code on failure.
    var outcomes: [String] = []
    var shareCommits: [UInt64: [AcknowledgementOutcome]] = [:]
    var open: [ConnectionID: BrokerID] = [:]
    var connectCount = 0
    var metadataCount = 0

    static var configuration: ClientConfiguration {
        ClientConfiguration(bootstrapServers: [ServerAddress(host: "h", port: 9001)])
    }

    init(
        _ cluster: Cluster, configuration: ClientConfiguration = ClientTestHarness.configuration,
        producer: ProducerConfiguration? = nil, consumer: ConsumerConfiguration? = nil,
        share: ShareConfiguration? = nil
    ) {
        self.cluster = cluster
        core = ClientStateMachine(
            configuration, producer: producer, consumer: consumer, share: share, seed: 42)
    }

    /// Performs the state machine's effects until none remain.
    mutating func run() throws {
        while true {
            try releaseHeld()
            core.advance(to: now)
            let effects = core.takeEffects()
            if effects.isEmpty { return }
            for effect in effects { try perform(effect) }
        }
    }

    private mutating func releaseHeld() throws {
        let free = held.filter { item in
            !pendingRequests.contains { $0.connection == item.connection }
        }
        held.removeAll { item in !pendingRequests.contains { $0.connection == item.connection } }
        for item in free { respond(to: item, with: metadata(try item.request())) }
    }

    /// Advances the clock by `length`, running the state machine at each of its deadlines.
    mutating func advanceTime(by length: Duration) throws {
        let end = now + length
        try run()
        while true {
            let next = core.nextDeadline(now: now)
            #expect(next > now, "a deadline in the past would cause a busy loop")
            guard next <= end, next > now else { break }
            now = next
            try run()
        }
        now = end
        try run()
    }

    private mutating func perform(_ effect: ClientEffect) throws {
        switch effect {
        case .connect(let id, let address):
            connectCount += 1
            let node = BrokerID(Int32(address.port) - 9000)
            if cluster.unreachable.contains(node) {
                core.closed(id, because: "refused", now: now)
            } else if !cluster.stalled.contains(node) {
                open[id] = node
                core.connected(id, now: now)
            }
        case .send(let id, let frame): try sent(frame, on: id)
        case .close(let id): open[id] = nil
        case .responded(let id, let response):
            callResults[id] = .some(nil)
            callResponses[id] = response
        case .failed(let id, let error): callResults[id] = error
        case .delivered(let delivery): deliveries.append(delivery)
        case .bufferAvailable: notifications.append("bufferAvailable")
        case .flushed: notifications.append("flushed")
        case .transactionCompleted(let operationID, let error):
            transactionResults[operationID] = .some(error)
        case .recordsReady: notifications.append("records")
        case .rebalanced(let event): rebalances.append(event)
        case .committed(let operationID, let error): commits[operationID] = .some(error)
        case .committedOffsets(let operationID, .success(let offsets)):
            committed[operationID] = offsets
        case .committedOffsets(let operationID, .failure(let error)):
            offsetFetchErrors[operationID] = error
        case .acknowledged(let outcome): outcomes += Self.lines(outcome)
        case .shareCommitted(let operationID, let outcomes): shareCommits[operationID] = outcomes
        case .requestSASLToken(_, _, let host): notifications.append("SASL token for \(host)")
        case .left: notifications.append("left")
        case .report(let event): events.append(event)
        }
    }

    private static func lines(_ outcome: AcknowledgementOutcome) -> [String] {
        outcome.ranges.map { range in
            var line =
                "\(outcome.partition):\(range.offsets.lowerBound.rawValue)-"
                + "\(range.offsets.upperBound.rawValue)=\(range.type)"
            if case .rejected(let code, _)? = outcome.failure { line += " \(code)" }
            if case .disconnected? = outcome.failure { line += " disconnected" }
            return line
        }
    }

    private mutating func sent(_ frame: SharedBytes, on id: ConnectionID) throws {
        guard let node = open[id], !cluster.hanging.contains(node) else { return }
        let length: Int32 = frame.integer(at: 0)
        #expect(Int(length) == frame.count - 4)
        var reader = ByteReader(frame.suffix(from: 4))
        let header = try RequestHeader(request: &reader)
        let body = frame.suffix(from: 4 + reader.position)
        let item = PendingRequest(connection: id, node: node, header: header, body: body)
        switch header.apiKey {
        case .apiVersions: respond(to: item, with: versions())
        case .metadata where cluster.respondsToMetadata:
            metadataCount += 1
            if pendingRequests.contains(where: { $0.connection == item.connection }) {
                held.append(item)
            } else {
                respond(to: item, with: metadata(try item.request()))
            }
        case .initProducerId:
            var response = InitProducerIdResponse()
            response.producerID = cluster.producerID
            response.errorCode = cluster.initProducerIDError
            respond(to: item, with: response)
        default: pendingRequests.append(item)
        }
    }

    private func versions() -> ApiVersionsResponse {
        var response = ApiVersionsResponse()
        var feature = ApiVersionsResponse.FinalizedFeatureKey()
        feature.name = "transaction.version"
        feature.maxVersionLevel = cluster.transactionVersion
        response.finalizedFeatures = [feature]
        let served = ApiKey.all.filter { !cluster.missing.contains($0.key) }
        response.apiKeys = served.map { api in
            var entry = ApiVersionsResponse.ApiVersion()
            let range = cluster.versions[api.key] ?? api.stableVersions
            entry.apiKey = api.key.rawValue
            entry.minVersion = range.lowerBound
            entry.maxVersion = range.upperBound
            return entry
        }
        return response
    }

    private func metadata(_ request: MetadataRequest) -> MetadataResponse {
        var response = MetadataResponse()
        response.clusterID = "cluster"
        response.controllerID = cluster.nodes.first?.rawValue ?? -1
        response.brokers = cluster.nodes.map { node in
            var broker = MetadataResponse.MetadataResponseBroker()
            broker.nodeID = node.rawValue
            broker.host = "h"
            broker.port = Int32(Cluster.port(of: node))
            return broker
        }
        let all = cluster.topics.keys.sorted().map { name in
            var topic = MetadataRequest.MetadataRequestTopic()
            topic.name = name
            return topic
        }
        response.topics = (request.topics ?? all).map { wanted in
            var topic = MetadataResponse.MetadataResponseTopic()
            let name = wanted.name ?? ""
            topic.name = name
            guard let leaders = cluster.topics[name] else {
                topic.errorCode = cluster.topicErrors[name] ?? .unknownTopicOrPartition
                return topic
            }
            topic.topicID = cluster.id(of: name)
            topic.partitions = leaders.enumerated().map { index, leader in
                var partition = MetadataResponse.MetadataResponsePartition()
                partition.partitionIndex = Int32(index)
                partition.leaderID = leader.rawValue
                partition.errorCode = leader == .none ? .leaderNotAvailable : .none
                partition.leaderEpoch =
                    cluster.epochs[TopicPartition(name, Int32(index)), default: 0].rawValue
                return partition
            }
            return topic
        }
        return response
    }

    /// Encodes a response and delivers it to the state machine immediately.
    mutating func respond(to item: PendingRequest, with response: some ResponseMessage) {
        do {
            let frame = try encodeResponse(
                response, version: item.header.requestApiVersion,
                correlationID: item.header.correlationID)
            core.received([frame.suffix(from: 4)], on: item.connection, now: now)
        } catch {
            Issue.record("cannot encode: \(error)")
        }
    }

    /// Breaks every connection to a node.
    mutating func breakConnections(to node: BrokerID) {
        for (id, at) in open.sorted(by: { $0.key.rawValue < $1.key.rawValue }) where at == node {
            open[id] = nil
            pendingRequests.removeAll { $0.connection == id }
            core.closed(id, because: "reset", now: now)
        }
    }
}

// MARK: - Producing

extension ClientTestHarness {
    mutating func send(
        _ topic: Identifier, _ partition: Int32?, key: String? = nil, value: String = "v",
        token: UInt64 = 0
    ) throws -> AppendOutcome {
        try core.send(
            ProducerRecord(
                topic: topic, partition: partition, key: key.map { SharedBytes(utf8: $0) },
                value: SharedBytes(utf8: value)),
            token: token, now: now, wallTime: Timestamp(1_000))
    }

    /// Returns the batch of each partition in a Produce request.
    func batches(_ item: PendingRequest) throws -> [(partition: Int32, batch: RecordBatchView)] {
        let request: ProduceRequest = try item.request()
        return try request.topicData.flatMap { topic in
            try topic.partitionData.map { data in
                (data.index, try RecordBatchView(try #require(data.records)))
            }
        }
    }

    /// Responds to the oldest pending Produce request with the same result for all its partitions.
    mutating func respondToProduce(
        _ code: ErrorCode = .none, baseOffset: Int64 = 0, leader: (BrokerID, LeaderEpoch)? = nil,
        throttleTimeMs: Int32 = 0
    ) throws {
        let item = pendingRequests.removeFirst()
        let request: ProduceRequest = try item.request()
        var response = ProduceResponse()
        response.throttleTimeMs = throttleTimeMs
        response.responses = request.topicData.map { data in
            var topic = ProduceResponse.TopicProduceResponse()
            topic.name = data.name
            topic.topicID = data.topicID
            topic.partitionResponses = data.partitionData.map { partition in
                var result = ProduceResponse.PartitionProduceResponse()
                result.index = partition.index
                result.errorCode = code
                result.baseOffset = baseOffset
                if let leader {
                    result.currentLeader.leaderID = leader.0.rawValue
                    result.currentLeader.leaderEpoch = leader.1.rawValue
                }
                return result
            }
            return topic
        }
        if let leader {
            var endpoint = ProduceResponse.NodeEndpoint()
            endpoint.nodeID = leader.0.rawValue
            endpoint.host = "h"
            endpoint.port = Int32(Cluster.port(of: leader.0))
            response.nodeEndpoints = [endpoint]
        }
        respond(to: item, with: response)
        try run()
    }
}

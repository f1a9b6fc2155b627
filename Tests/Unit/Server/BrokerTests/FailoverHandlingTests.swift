import Bytes
import InternalRecords
import LogStorage
import Metadata
import Model
import Ports
import Records
import Replication
import TestSupport
import Testing
import Wire
import WireMessages

@testable import KafkaAPIs
@testable import Replicas
@testable import RequestDispatch
@testable import RequestPipeline
@testable import ServerCore

/// Failover tests in which broker 1 leads `local-0`, follows broker 2 for `remote-0`, and has no leadership lease.
@Suite("Failover handling in a broker")
struct FailoverHandlingTests {
    /// A client's connection to the broker.
    private final class TestClient: Connection {
        let loop: any EventLoop
        let peer = "10.0.0.7:4711"
        let unsentByteCount = 0
        private(set) var isClosed = false
        private var connection: ClientConnection?
        private var received: [UInt8] = []

        init(of shard: Shard, software: String = "librdkafka") {
            loop = shard.context.loop
            let listener = ListenerContext(name: "PLAINTEXT", kind: .broker)
            connection = ClientConnection(
                server: RequestDispatcher(listener: listener, shard: shard, table: .supported),
                connection: self)
            connection?.identity.software = ClientSoftware(name: software, version: "1")
        }

        func send(_ pieces: [OutgoingChunk]) {
            for case .bytes(let bytes) in pieces { received += bytes.array }
        }
        func setReading(_ isReading: Bool) {}
        func close(discarding: Bool) { isClosed = true }

        private func request(_ request: some RequestMessage) throws {
            let frame = try encodeRequest(request, version: 12, correlationID: 1, clientID: "test")
            connection?.received([frame.suffix(from: 4)], on: self)
        }

        /// Returns the next response, or nil if none has arrived.
        func response<Response: ResponseMessage>(_ type: Response.Type) throws -> Response? {
            guard !received.isEmpty else { return nil }
            let end = 4 + Int(SharedBytes(received).integer(at: 0, as: Int32.self))
            defer { received.removeFirst(end) }
            return try decodeResponse(type, version: 12, from: SharedBytes(received[4..<end]))
                .message
        }

        func requestMetadata(of name: String) throws {
            var (metadata, topic) = (MetadataRequest(), MetadataRequest.MetadataRequestTopic())
            topic.name = Identifier(name)
            metadata.topics = [topic]
            try request(metadata)
        }

        func leader() throws -> Int32? {
            try response(MetadataResponse.self)?.topics.first?.partitions.first?.leaderID
        }

        func produce(acks: Int16 = -1, sequence: Int32? = nil) throws {
            var options = RecordBatchBuilder.Options()
            if let sequence {
                (options.producerID, options.producerEpoch) = (ProducerID(7), 0)
                options.baseSequence = sequence
            }
            var batch = RecordBatchBuilder(options)
            batch.append(timestamp: loop.wallTime, key: nil, value: nil)
            var partition = ProduceRequest.PartitionProduceData()
            partition.records = try batch.finish()
            var (produce, topic) = (ProduceRequest(), ProduceRequest.TopicProduceData())
            (topic.name, topic.partitionData) = ("local", [partition])
            (produce.acks, produce.timeoutMs, produce.topicData) = (acks, 30_000, [topic])
            try request(produce)
        }

        func produceError() throws -> ErrorCode? {
            try response(ProduceResponse.self)?.responses.first?.partitionResponses.first?.errorCode
        }

        func fetch(from offset: Int64 = 0, as replica: Int32 = -1) throws {
            var partition = FetchRequest.FetchPartition()
            (partition.fetchOffset, partition.partitionMaxBytes) = (offset, 10_000)
            var (fetch, topic) = (FetchRequest(), FetchRequest.FetchTopic())
            (topic.topic, topic.partitions) = ("local", [partition])
            (fetch.minBytes, fetch.maxWaitMs, fetch.topics) = (1, 30_000, [topic])
            fetch.replicaID = replica
            try request(fetch)
        }

        func fetchError() throws -> ErrorCode? {
            try response(FetchResponse.self)?.responses.first?.partitions.first?.errorCode
        }
    }

    private let local = TopicID(UUID(high: 5, low: 6))
    private let remote = TopicID(UUID(high: 7, low: 8))
    private let loop: VirtualLoop
    private let shard: Shard
    private var logEnd: Offset? {
        shard.replicaManager.partitions[PartitionKey(local, 0)]?.log.logEndOffset
    }

    init() throws {
        let replica = try VirtualReplica(0)
        (loop, shard) = (replica.loop, replica.shard)
        try apply([Self.registration(of: 1), Self.registration(of: 2)])
        try shard.applyTopic(named: "local", local, isr: [1, 2])
        try shard.applyTopic(named: "remote", remote, isr: [2, 1])
    }

    private static func registration(of id: Int32, isFenced: Bool = false) -> MetadataRecord {
        var endpoint = RegisterBrokerRecord.BrokerEndpoint()
        (endpoint.name, endpoint.host, endpoint.port) = ("PLAINTEXT", "broker-\(id)", 9092)
        var record = RegisterBrokerRecord()
        (record.brokerID, record.brokerEpoch) = (id, isFenced ? 2 : 1)
        (record.endPoints, record.fenced) = ([endpoint], isFenced)
        return .registerBroker(record)
    }

    private func apply(_ records: [MetadataRecord]) throws {
        var (next, delta) = (shard.context.image, MetadataDelta(from: shard.context.image))
        for record in records { delta.add(try next.apply(record)) }
        shard.apply(next, delta)
    }

    private func loseFollower(byDisconnect: Bool = false) {
        var status = LeaderIsolationDetector.Status()
        if byDisconnect { status.disconnected = [2] } else { status.unreachable = [2] }
        shard.replicaManager.isolationChanged(to: status)
        loop.run(.milliseconds(10))
    }

    /// Makes broker 2 replicate the whole log, which commits all records.
    private func replicate() throws {
        loop.run(.milliseconds(100))
        try TestClient(of: shard).fetch(from: logEnd?.rawValue ?? 0, as: 2)
        loop.run(.milliseconds(100))
    }

    @Test func `a broker reports itself as the controller in its Metadata response`() throws {
        shard.controllerID = 2
        let client = TestClient(of: shard)
        try client.requestMetadata(of: "local")
        #expect(try client.response(MetadataResponse.self)?.controllerID == 1)
    }

    @Test func `a Metadata response is delayed until a disconnected leader is replaced`() throws {
        shard.context.node.disconnectedLeaders.disconnected(2, now: loop.now)
        let (affected, other) = (TestClient(of: shard), TestClient(of: shard))
        try affected.requestMetadata(of: "remote")
        try other.requestMetadata(of: "local")
        #expect(try other.leader() == 1)
        loop.run(.milliseconds(300))
        #expect(try affected.leader() == nil)
        try replaceRemoteLeader()
        #expect(try affected.leader() == 1)
    }

    @Test(arguments: [("librdkafka", [1, 2]), ("apache-kafka-java", [1])] as [(String, [Int32])])
    func `only a delayed Metadata response to librdkafka still lists the replaced leader`(
        software: String, brokers: [Int32]
    ) throws {
        shard.context.node.disconnectedLeaders.disconnected(2, now: loop.now)
        let client = TestClient(of: shard, software: software)
        try client.requestMetadata(of: "remote")
        try replaceRemoteLeader()
        #expect(try client.response(MetadataResponse.self)?.brokers.map(\.nodeID) == brokers)
        try client.requestMetadata(of: "remote")
        #expect(try client.response(MetadataResponse.self)?.brokers.map(\.nodeID) == [1])
    }

    private func replaceRemoteLeader() throws {
        var change = PartitionChangeRecord()
        (change.topicID, change.leader, change.isr) = (remote.uuid, 1, [1])
        change.partitionID = 0
        try apply([.partitionChange(change), Self.registration(of: 2, isFenced: true)])
        loop.run(.milliseconds(20))
    }

    @Test func `a delayed Metadata response returns the old leader if no new leader is elected`()
        throws
    {
        shard.context.node.disconnectedLeaders.disconnected(2, now: loop.now)
        let client = TestClient(of: shard)
        try client.requestMetadata(of: "remote")
        loop.run(DisconnectedLeaders.electionTimeout + .milliseconds(20))
        #expect(try client.leader() == 2)
        try client.requestMetadata(of: "remote")
        #expect(try client.leader() == 2)
    }

    @Test func `an isolated leader fails delayed and new requests with NOT_LEADER_OR_FOLLOWER`()
        throws
    {
        let (producer, consumer) = (TestClient(of: shard), TestClient(of: shard))
        try producer.produce()
        try consumer.fetch()
        loop.run(.seconds(5))
        #expect(try producer.produceError() == nil)
        loseFollower()
        #expect(try producer.produceError() == .notLeaderOrFollower)
        #expect(try consumer.fetchError() == .notLeaderOrFollower)
        try producer.produce()
        loop.run(.milliseconds(10))
        #expect(try producer.produceError() == .notLeaderOrFollower)
        #expect(logEnd == Offset(1))
    }

    @Test
    func `an isolated leader reports no leader in Metadata and disconnects a client that retries`()
        throws
    {
        loseFollower()
        let client = TestClient(of: shard)
        try client.requestMetadata(of: "local")
        #expect(try client.leader() == -1)
        #expect(!client.isClosed)
        try client.requestMetadata(of: "local")
        #expect(client.isClosed)
    }

    @Test func `a leader whose follower exited rejects writes but still serves consumers`() throws {
        loseFollower(byDisconnect: true)
        let (producer, consumer) = (TestClient(of: shard), TestClient(of: shard))
        try producer.produce()
        for _ in 0..<2 {
            try consumer.requestMetadata(of: "local")
            #expect(try consumer.leader() == 1)
        }
        try consumer.fetch()
        loop.run(.seconds(31))
        #expect(try producer.produceError() == .notLeaderOrFollower)
        #expect(try consumer.fetchError() == ErrorCode.none)
    }

    @Test func `a leader without a lease does not return OUT_OF_ORDER_SEQUENCE_NUMBER`() throws {
        let client = TestClient(of: shard)
        try client.produce(sequence: 0)
        try replicate()
        #expect(try client.produceError() == ErrorCode.none)
        for _ in 0..<10 {
            try client.produce(sequence: 5)
            loop.run(.milliseconds(10))
            #expect(try client.produceError() == .notLeaderOrFollower)
        }
    }

    @Test
    func
        `a forced metadata refresh disconnects a client only after its in-flight requests complete`()
        throws
    {
        let client = TestClient(of: shard)
        try client.produce()
        shard.connectionManager.clientRefresher.refreshClients(
            of: [local], movedFrom: 3, at: loop.now)
        try client.produce()
        #expect(!client.isClosed)
        try replicate()
        #expect(try client.produceError() == ErrorCode.none)
        #expect(client.isClosed)
        #expect(logEnd == Offset(1))
    }

    @Test
    func `a forced metadata refresh skips other topics, acks=0 producers and up-to-date clients`()
        throws
    {
        let clients = (0..<4).map { _ in TestClient(of: shard) }
        try clients[0].fetch()
        try clients[1].requestMetadata(of: "remote")
        try clients[2].produce(acks: 0)
        try clients[3].fetch()
        shard.connectionManager.clientRefresher.refreshClients(
            of: [local], movedFrom: 3, at: loop.now)
        try clients[3].requestMetadata(of: "local")
        loop.run(ClientMetadataRefresher.idleTimeout * 2)
        #expect(clients.map(\.isClosed) == [true, false, false, false])
    }

    @Test func `a forced metadata refresh disconnects only librdkafka-based clients`()
        throws
    {
        let names = [
            "confluent-kafka-go", "rust-rdkafka", "apache-kafka-java", "sarama", "unknown",
        ]
        let clients = names.map { TestClient(of: shard, software: $0) }
        for client in clients { try client.fetch() }
        shard.connectionManager.clientRefresher.refreshClients(
            of: [local], movedFrom: 3, at: loop.now)
        loop.run(ClientMetadataRefresher.idleTimeout * 2)
        #expect(clients.map(\.isClosed) == [true, true, false, false, false])
    }

    @Test func `a forced metadata refresh closes no connection if the setting is disabled`() throws
    {
        let replica = try VirtualReplica(0, ["failover.client.disconnect.enable=false"])
        try replica.shard.applyTopic(named: "local", local, isr: [1, 2])
        let client = TestClient(of: replica.shard)
        try client.fetch()
        replica.shard.connectionManager.clientRefresher.refreshClients(
            of: [local], movedFrom: 3, at: replica.loop.now)
        replica.loop.run(ClientMetadataRefresher.idleTimeout * 2)
        #expect(!client.isClosed)
    }
}

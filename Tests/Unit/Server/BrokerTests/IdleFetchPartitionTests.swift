import Bytes
import LogStorage
import Model
import Ports
import Replication
import Telemetry
import TestSupport
import Testing
import Wire
import WireMessages

@testable import KafkaAPIs
@testable import LogManager
@testable import Replicas
@testable import RequestDispatch
@testable import RequestPipeline
@testable import ServerCore

@Suite("Idle partitions in a fetch session")
struct IdleFetchPartitionTests {
    /// A consumer or follower with its own connection and fetch session.
    private final class TestFetcher: Connection {
        let loop: any EventLoop
        let peer = "10.0.0.7:4711"
        let unsentByteCount = 0
        /// The template for the next Fetch request.
        var request = FetchRequest()
        var lastEpoch: Int32 = -1
        private var connection: ClientConnection?
        private var receivedBytes: [UInt8] = []

        init(of shard: Shard, replica: Int32) {
            loop = shard.context.loop
            (request.replicaID, request.sessionEpoch) = (replica, 0)
            (request.minBytes, request.maxWaitMs) = (1, 500)
            let listener = ListenerContext(name: "PLAINTEXT", kind: .broker)
            connection = ClientConnection(
                server: RequestDispatcher(listener: listener, shard: shard, table: .supported),
                connection: self)
        }

        func send(_ pieces: [OutgoingChunk]) {
            for case .bytes(let bytes) in pieces { receivedBytes += bytes.array }
        }
        func setReading(_ isReading: Bool) {}
        func close(discarding: Bool) {}

        func fetch(_ updated: [Int32] = [], from offset: Int64 = 0, forgetting: [Int32] = []) throws
        {
            var (topic, forgotten) = (FetchRequest.FetchTopic(), FetchRequest.ForgottenTopic())
            (topic.topic, forgotten.topic, forgotten.partitions) = ("wide", "wide", forgetting)
            topic.partitions = updated.map { number in
                var fetchPartition = FetchRequest.FetchPartition()
                (fetchPartition.partition, fetchPartition.fetchOffset) = (number, offset)
                (fetchPartition.partitionMaxBytes, fetchPartition.lastFetchedEpoch) = (
                    10_000, lastEpoch
                )
                return fetchPartition
            }
            (request.topics, request.forgottenTopicsData) = ([topic], [forgotten])
            let frame = try encodeRequest(request, version: 12, correlationID: 1, clientID: "test")
            request.sessionEpoch += 1
            connection?.received([frame.suffix(from: 4)], on: self)
        }

        /// Returns the partitions of the next response, or nil if none has arrived.
        func nextResponse() throws -> [FetchResponse.PartitionData]? {
            guard !receivedBytes.isEmpty else { return nil }
            let end = 4 + Int(SharedBytes(receivedBytes).integer(at: 0, as: Int32.self))
            defer { receivedBytes.removeFirst(end) }
            let response = try decodeResponse(
                FetchResponse.self, version: 12, from: SharedBytes(receivedBytes[4..<end])
            ).message
            request.sessionID = response.sessionID
            return response.responses.flatMap(\.partitions)
        }

        /// Returns the indexes of the partitions that have records in the next response.
        func served() throws -> [Int32]? {
            try nextResponse()?.filter { $0.records?.isEmpty == false }.map(\.partitionIndex)
        }
    }

    private let topic = TopicID(UUID(high: 5, low: 6))
    private let loop: VirtualLoop
    private let shard: Shard
    private var readCount: Int64 { shard.context.metrics.fetchPartitionsRead.value }

    init() throws {
        let replica = try VirtualReplica(0)
        (loop, shard) = (replica.loop, replica.shard)
    }

    /// Creates a topic of 50 partitions with follower 2, and returns a fetcher that has received its first full
    /// response.
    private func open(replica: Int32 = -1, isr: [Int32] = [1]) throws -> TestFetcher {
        try shard.applyTopic(named: "wide", topic, partitionCount: 50, isr: isr)
        let reader = TestFetcher(of: shard, replica: replica)
        try reader.fetch(Array(0..<50))
        loop.run(.milliseconds(500))
        #expect(try reader.nextResponse()?.count == 50)
        return reader
    }

    private func partition(_ number: Int32) throws -> Partition {
        try #require(shard.replicaManager.partitions[PartitionKey(topic, number)])
    }

    /// Appends one record to each given partition in one event loop iteration, without advancing the clock.
    private func write(to numbers: Int32...) throws {
        for partition in try numbers.map(partition) {
            let part = PartitionProduceRequest(
                index: 0, key: partition.key, records: try VirtualReplica.batch(of: 1, from: 0))
            _ = partition.append(part, acknowledgement: .leader, version: 9)
        }
        loop.run(.zero)
    }

    @Test(arguments: [false, true])
    func `an incremental fetch reads only partitions with new records and returns them together`(
        isFollower: Bool
    ) throws {
        let reader = try isFollower ? open(replica: 2, isr: [1, 2]) : open()
        let before = readCount
        try reader.fetch()
        #expect(try reader.nextResponse() == nil)
        // Both partitions are in one log directory, so they are committed together.
        try write(to: 7, 31)
        #expect(try reader.served() == [7, 31])
        #expect(readCount - before == 2)
    }

    @Test func `a partition written between two fetches is returned by the second`() throws {
        let reader = try open()
        try write(to: 7)
        try reader.fetch()
        #expect(try reader.served() == [7])
    }

    @Test
    func `an incremental fetch returns the same records again if the fetch offset did not advance`()
        throws
    {
        let reader = try open()
        try write(to: 7)
        for _ in 0..<2 {
            try reader.fetch()
            #expect(try reader.served() == [7])
        }
    }

    @Test func `an idle partition is read again when the consumer seeks backwards`() throws {
        let reader = try open()
        try write(to: 7)
        try reader.fetch([7], from: 1)
        loop.run(.milliseconds(500))
        #expect(try reader.served() == [])
        try reader.fetch([7], from: 0)
        #expect(try reader.served() == [7])
    }

    @Test
    func `only writes to partitions that are still in the fetch session complete a delayed fetch`()
        throws
    {
        let reader = try open()
        try reader.fetch(forgetting: [7])
        try write(to: 7)
        #expect(try reader.nextResponse() == nil)
        try write(to: 49)
        #expect(try reader.served() == [49])
    }

    @Test func `records of several partitions count together toward the fetch's min bytes`() throws
    {
        let reader = try open()
        reader.request.minBytes = 100
        try reader.fetch()
        try write(to: 7)
        #expect(try reader.nextResponse() == nil)
        try write(to: 3)
        #expect(try reader.served() == [7, 3])
    }

    @Test func `a leader change on an idle partition completes a delayed fetch immediately`() throws
    {
        let reader = try open()
        try reader.fetch()
        try partition(7).apply(
            ReplicaAssignmentState(
                leader: 2, leaderEpoch: 1, partitionEpoch: PartitionEpoch(1), replicas: [1, 2],
                inSyncReplicas: [2]))
        loop.run(.zero)
        #expect(try reader.nextResponse()?.map(\.errorCode) == [.notLeaderOrFollower])
    }

    @Test func `a high watermark that moves during a delayed fetch is sent in the next response`()
        throws
    {
        let reader = try open(replica: 2, isr: [1, 2])
        let flusher = try #require(try partition(7).directory.flusher as? VirtualFlusher)
        flusher.latency = .milliseconds(10)
        try write(to: 7)
        for highWatermark in [0, 1] as [Int64] {
            try reader.fetch(highWatermark == 0 ? [7] : [], from: 1)
            loop.run(.milliseconds(500))
            #expect(
                try reader.nextResponse()?.contains { $0.highWatermark == 1 }
                    == (highWatermark == 1))
        }
    }

    @Test func `a write to an idle partition completes every in-flight fetch of the session`()
        throws
    {
        let reader = try open()
        try reader.fetch()
        try reader.fetch()
        try write(to: 7)
        #expect(try [reader.served(), reader.served()] == [[7], [7]])
    }

    @Test func `a delayed fetch still returns new records after its session is evicted`() throws {
        let reader = try open()
        try reader.fetch()
        shard.fetchSessions.sessions.remove(reader.request.sessionID)
        try write(to: 7)
        #expect(try reader.served() == [7])
    }

    /// Regression test for simulation seed 1362. The follower has truncated its log but may not send its new fetch
    /// offset until its checkpoint is written.
    @Test
    func
        `the leader ignores a diverged follower's fetch offset even after the log start reaches it`()
        throws
    {
        let reader = try open(replica: 2)
        let partition = try partition(7)
        partition.apply(
            ReplicaAssignmentState(
                leader: 1, leaderEpoch: 1, partitionEpoch: PartitionEpoch(1), replicas: [1, 2],
                inSyncReplicas: [1]))
        try write(to: 7)
        reader.lastEpoch = 0
        try reader.fetch([7], from: 1)
        #expect(try reader.nextResponse()?.map(\.divergingEpoch.endOffset) == [0])
        try partition.log.advanceLogStart(to: 1)
        try reader.fetch()
        #expect(partition.leader?.acknowledgedEnd(of: 2) == nil)
    }

    @Test
    func `a fetch session opened as a consumer still returns new records when used by a follower`()
        throws
    {
        let reader = try open(isr: [1, 2])
        reader.request.replicaID = 2
        try reader.fetch()
        loop.run(.milliseconds(500))
        #expect(try reader.served() == [])
        try reader.fetch()
        try write(to: 7)
        #expect(try reader.served() == [7])
    }

    @Test func `all partitions are read on every fetch of an out-of-sync follower`() throws {
        let reader = try open(replica: 2)
        let before = readCount
        try reader.fetch()
        #expect(readCount - before == 50)
    }

    @Test func `a follower of an idle partition is not seen as lagging at the next append`() throws
    {
        let reader = try open(replica: 2, isr: [1, 2])
        let before = readCount
        for _ in 0..<120 {
            try reader.fetch()
            loop.run(.milliseconds(500))
        }
        #expect(readCount - before == 12 * 50)
        try write(to: 7)
        shard.replicaManager.maintenance.shrinkLaggingISRs(maxLag: .seconds(6))
        #expect(try partition(7).leader?.pendingChange == nil)
    }
}

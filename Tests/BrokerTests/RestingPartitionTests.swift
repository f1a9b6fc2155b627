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

@testable import Broker

@Suite("Of fifty partitions in a fetch session")
struct RestingPartitionTests {
    /// A consumer or a follower with its connection and its session.
    private final class Reader: Connection {
        let loop: any Loop
        let peer = "10.0.0.7:4711"
        let unsentByteCount = 0
        /// What its next fetch is like.
        var request = FetchRequest()
        var lastEpoch: Int32 = -1
        private var connection: ClientConnection?
        private var heard: [UInt8] = []

        init(of shard: Shard, replica: Int32) {
            loop = shard.loop
            (request.replicaID, request.sessionEpoch) = (replica, 0)
            (request.minBytes, request.maxWaitMs) = (1, 500)
            let listener = ListenerContext(name: "PLAINTEXT", kind: .broker)
            connection = ClientConnection(
                server: RequestServer(listener: listener, shard: shard, table: .served),
                connection: self)
        }

        func send(_ pieces: [OutgoingPiece]) {
            for case .bytes(let bytes) in pieces { heard += bytes.array }
        }
        func setReading(_ isReading: Bool) {}
        func close(discarding: Bool) {}

        func fetch(_ news: [Int32] = [], from offset: Int64 = 0, forgetting: [Int32] = []) throws {
            var (topic, forgotten) = (FetchRequest.FetchTopic(), FetchRequest.ForgottenTopic())
            (topic.topic, forgotten.topic, forgotten.partitions) = ("wide", "wide", forgetting)
            topic.partitions = news.map { number in
                var asked = FetchRequest.FetchPartition()
                (asked.partition, asked.fetchOffset) = (number, offset)
                (asked.partitionMaxBytes, asked.lastFetchedEpoch) = (10_000, lastEpoch)
                return asked
            }
            (request.topics, request.forgottenTopicsData) = ([topic], [forgotten])
            let frame = try encodeRequest(request, version: 12, correlationID: 1, clientID: "test")
            request.sessionEpoch += 1
            connection?.received([frame.suffix(from: 4)], on: self)
        }

        /// What the next answer tells; nil if none has come.
        func answer() throws -> [FetchResponse.PartitionData]? {
            guard !heard.isEmpty else { return nil }
            let end = 4 + Int(SharedBytes(heard).integer(at: 0, as: Int32.self))
            defer { heard.removeFirst(end) }
            let response = try decodeResponse(
                FetchResponse.self, version: 12, from: SharedBytes(heard[4..<end])
            ).message
            request.sessionID = response.sessionID
            return response.responses.flatMap(\.partitions)
        }

        /// The partitions of which the next answer has records.
        func served() throws -> [Int32]? {
            try answer()?.filter { $0.records?.isEmpty == false }.map(\.partitionIndex)
        }
    }

    private let topic = TopicID(UUID(high: 5, low: 6))
    private let loop: VirtualLoop
    private let shard: Shard
    private var readCount: Int64 { shard.metrics.fetchPartitionsRead.value }

    init() throws {
        let replica = try VirtualReplica(0)
        (loop, shard) = (replica.loop, replica.shard)
    }

    /// One that has had its first answer. Broker 2 follows.
    private func open(replica: Int32 = -1, isr: [Int32] = [1]) throws -> Reader {
        try shard.hear(of: "wide", topic, partitionCount: 50, isr: isr)
        let reader = Reader(of: shard, replica: replica)
        try reader.fetch(Array(0..<50))
        loop.run(.milliseconds(500))
        #expect(try reader.answer()?.count == 50)
        return reader
    }

    private func partition(_ number: Int32) throws -> Partition {
        try #require(shard.partitions[PartitionKey(topic, number)])
    }

    /// A record to each, in one turn. No time passes.
    private func write(to numbers: Int32...) throws {
        for partition in try numbers.map(partition) {
            let part = ProducePart(
                index: 0, key: partition.key, records: try VirtualReplica.batch(of: 1, from: 0))
            _ = partition.append(part, acknowledgement: .leader, version: 9)
        }
        loop.run(.zero)
    }

    @Test(arguments: [false, true])
    func `only those are read that were written to, at once and together`(isFollower: Bool) throws {
        let reader = try isFollower ? open(replica: 2, isr: [1, 2]) : open()
        let before = readCount
        try reader.fetch()
        #expect(try reader.answer() == nil)
        // Of one directory, so that they are committed together.
        try write(to: 7, 31)
        #expect(try reader.served() == [7, 31])
        #expect(readCount - before == 2)
    }

    @Test func `one that was written to between two fetches is served by the second`() throws {
        let reader = try open()
        try write(to: 7)
        try reader.fetch()
        #expect(try reader.served() == [7])
    }

    @Test func `one whose records were not taken is served again`() throws {
        let reader = try open()
        try write(to: 7)
        for _ in 0..<2 {
            try reader.fetch()
            #expect(try reader.served() == [7])
        }
    }

    @Test func `one that rests again wakes for a reader who goes back`() throws {
        let reader = try open()
        try write(to: 7)
        try reader.fetch([7], from: 1)
        loop.run(.milliseconds(500))
        #expect(try reader.served() == [])
        try reader.fetch([7], from: 0)
        #expect(try reader.served() == [7])
    }

    @Test func `one that is forgotten wakes nobody, and the one in its place does`() throws {
        let reader = try open()
        try reader.fetch(forgetting: [7])
        try write(to: 7)
        #expect(try reader.answer() == nil)
        try write(to: 49)
        #expect(try reader.served() == [49])
    }

    @Test func `several together make up min bytes`() throws {
        let reader = try open()
        reader.request.minBytes = 100
        try reader.fetch()
        try write(to: 7)
        #expect(try reader.answer() == nil)
        try write(to: 3)
        #expect(try reader.served() == [7, 3])
    }

    @Test func `one that has another leader says so at once`() throws {
        let reader = try open()
        try reader.fetch()
        try partition(7).apply(
            AssignedState(
                leader: 2, leaderEpoch: 1, partitionEpoch: PartitionEpoch(1), replicas: [1, 2],
                inSyncReplicas: [2]))
        loop.run(.zero)
        #expect(try reader.answer()?.map(\.errorCode) == [.notLeaderOrFollower])
    }

    @Test func `one that changed while a fetch waited is told by the next`() throws {
        let reader = try open(replica: 2, isr: [1, 2])
        let flusher = try #require(try partition(7).directory.flusher as? VirtualFlusher)
        flusher.latency = .milliseconds(10)
        try write(to: 7)
        for highWatermark in [0, 1] as [Int64] {
            try reader.fetch(highWatermark == 0 ? [7] : [], from: 1)
            loop.run(.milliseconds(500))
            #expect(try reader.answer()?.contains { $0.highWatermark == 1 } == (highWatermark == 1))
        }
    }

    @Test func `one that wakes ends each fetch under way`() throws {
        let reader = try open()
        try reader.fetch()
        try reader.fetch()
        try write(to: 7)
        #expect(try [reader.served(), reader.served()] == [[7], [7]])
    }

    @Test func `none is lost to a fetch whose session is evicted`() throws {
        let reader = try open()
        try reader.fetch()
        shard.sessions.remove(reader.request.sessionID)
        try write(to: 7)
        #expect(try reader.served() == [7])
    }

    /// Seed 1362: the follower has cut its log, and may not say so before its checkpoint is written.
    @Test func `one that has diverged promises nothing when the place of that is deleted`() throws {
        let reader = try open(replica: 2)
        let partition = try partition(7)
        partition.apply(
            AssignedState(
                leader: 1, leaderEpoch: 1, partitionEpoch: PartitionEpoch(1), replicas: [1, 2],
                inSyncReplicas: [1]))
        try write(to: 7)
        reader.lastEpoch = 0
        try reader.fetch([7], from: 1)
        #expect(try reader.answer()?.map(\.divergingEpoch.endOffset) == [0])
        try partition.log.advanceLogStart(to: 1)
        try reader.fetch()
        #expect(partition.leader?.acknowledgedEnd(of: 2) == nil)
    }

    @Test func `one wakes for a follower who had opened the session as a consumer`() throws {
        let reader = try open(isr: [1, 2])
        reader.request.replicaID = 2
        try reader.fetch()
        loop.run(.milliseconds(500))
        #expect(try reader.served() == [])
        try reader.fetch()
        try write(to: 7)
        #expect(try reader.served() == [7])
    }

    @Test func `none rests for a follower that is not in sync`() throws {
        let reader = try open(replica: 2)
        let before = readCount
        try reader.fetch()
        #expect(readCount - before == 50)
    }

    @Test func `none has a quiet follower seem to lag at its next record`() throws {
        let reader = try open(replica: 2, isr: [1, 2])
        let before = readCount
        for _ in 0..<120 {
            try reader.fetch()
            loop.run(.milliseconds(500))
        }
        #expect(readCount - before == 12 * 50)
        try write(to: 7)
        shard.shrinkLaggingISRs(maxLag: .seconds(6))
        #expect(try partition(7).leader?.pendingChange == nil)
    }
}

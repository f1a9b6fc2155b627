import Configuration
import InternalRecords
import LogStorage
import Metadata
import Model
import Ports
import Telemetry
import TestSupport
import Testing
import TextFormats
import Wire

@testable import ClusterMembership
@testable import LogManager
@testable import Replicas
@testable import RequestDispatch
@testable import ServerCore

@Suite("MetadataPublisher")
struct MetadataPublisherTests {
    private let loop = ManualLoop()
    private let disk = MemoryFileSystem()
    private let virtual = VirtualLoop()
    private let directory: LogDirectoryHandle
    private let shard: Shard
    private let publisher: MetadataPublisher
    private let key = PartitionKey(TopicID(UUID(high: 3, low: 4)), 0)

    /// Creates a broker that has one log on disk at startup.
    init() throws {
        try disk.createDirectory("/data", withParents: true)
        let world = NodeEnvironment(
            fileSystem: disk, transport: VirtualNetwork(virtual), entropy: VirtualEntropy(seed: 1),
            dataLoops: [loop], metadataLoop: loop)
        let properties = try Properties(
            parsing: """
                process.roles=broker
                node.id=1
                listeners=PLAINTEXT://localhost:9092
                controller.listener.names=CONTROLLER
                controller.quorum.voters=2@localhost:9093
                log.dirs=/data
                """)
        let configuration = try NodeConfiguration.parse(properties, hostName: "localhost")
        let logging = Logging(level: .error, clock: { Timestamp.none }, sink: { print($0) })
        let node = Node(
            configuration: configuration, world: world, clusterID: "test", logging: logging,
            metrics: Metrics(),
            security: try NodeSecurity(
                configuration, world.transport, log: logging.log("security")))
        directory = LogDirectoryHandle(
            id: DirectoryID(UUID(high: 1, low: 2)), path: "/data",
            flusher: VirtualFlusher(virtual, MemoryFileSystem()),
            background: VirtualFlusher(virtual, MemoryFileSystem()))
        shard = Shard(
            index: 0, loop: loop, node: node, storage: BrokerStorage(directories: [directory]))
        publisher = MetadataPublisher(node: node, shards: [LoopBound(shard, on: loop)])
        let log = try PartitionLog.open(
            TopicPartition("orders", 0), topicID: key.topicID, in: "/data/orders-0", on: disk,
            now: .none)
        shard.replicaManager.placement.adopt(
            LoadedLog(key: key, log: log, directory: directory, highWatermark: .zero))
    }

    private func position(_ offset: Offset) -> MetadataPosition {
        MetadataPosition(lastOffset: offset, term: Term(1), timestamp: .none)
    }

    private var topic: [MetadataRecord] { topic("orders", key) }

    private func topic(_ name: Identifier, _ key: PartitionKey) -> [MetadataRecord] {
        var topic = TopicRecord()
        topic.name = name
        topic.topicID = key.topicID.uuid
        var partition = PartitionRecord()
        partition.partitionID = 0
        partition.topicID = key.topicID.uuid
        partition.replicas = [1]
        partition.isr = [1]
        partition.leader = 1
        return [.topic(topic), .partition(partition)]
    }

    /// SCRAM credentials and a controller's dynamic configs are published only after the replay of the stored log.
    @Test(arguments: [(98, 1, false), (99, 1, true), (50, 2, true)] as [(Int64, Int32, Bool)])
    func
        `the replay of the stored log ends at its end offset, or with a term that has truncated it`(
            offset: Int64, term: Int32, isReplayed: Bool
        )
    {
        publisher.storedEnd = OffsetAndEpoch(offset: 100, epoch: LeaderEpoch(1))
        let end = MetadataPosition(lastOffset: Offset(offset), term: Term(term), timestamp: .none)
        publisher.committed([], endingAt: end)
        #expect(publisher.hasReplayedStoredLog == isReplayed)
    }

    @Test func `a log is kept if its topic was created after the loaded metadata snapshot`() {
        publisher.loadSnapshot([], endingAt: position(10))
        #expect(shard.replicaManager.partitions[key] != nil)
        publisher.committed(topic, endingAt: position(12))
        publisher.registered(at: BrokerEpoch(13))
        publisher.committed([], endingAt: position(13))
        #expect(shard.replicaManager.partitions[key] != nil)
    }

    @Test func `an unknown topic's log is removed once the broker's registration is replayed`() {
        publisher.loadSnapshot([], endingAt: position(10))
        publisher.registered(at: BrokerEpoch(13))
        publisher.committed([], endingAt: position(12))
        #expect(
            shard.replicaManager.partitions[key] != nil, "Later records may still create the topic."
        )
        publisher.committed([], endingAt: position(13))
        #expect(shard.replicaManager.partitions[key] == nil)
    }

    /// The cases are: the topic was deleted while the node was down (0), the topic is deleted now (1), and the replica
    /// is reassigned (2).
    @Test(arguments: 0..<3) func `an unreadable log is deleted when its replica is removed`(
        scenario: Int
    )
        throws
    {
        let old = PartitionKey(TopicID(UUID(high: 5, low: 6)), 0)
        let name = TopicPartition("old", 0)
        try disk.createDirectory("/data/old-0", withParents: false)
        shard.replicaManager.placement.unplaceable.insert(old)
        shard.replicaManager.placement.unreadable[old] = (name, directory)
        if scenario > 0 { publisher.committed(topic(name.topic, old), endingAt: position(2)) }
        publisher.committed([], endingAt: position(3))
        publisher.registered(at: BrokerEpoch(3))
        #expect(disk.exists("/data/old-0") == (scenario > 0))
        var (removal, move) = (RemoveTopicRecord(), PartitionChangeRecord())
        removal.topicID = old.topicID.uuid
        move.topicID = old.topicID.uuid
        move.partitionID = 0
        (move.replicas, move.isr, move.leader) = ([2], [2], 2)
        if scenario == 1 { publisher.committed([.removeTopic(removal)], endingAt: position(4)) }
        if scenario == 2 { publisher.committed([.partitionChange(move)], endingAt: position(4)) }
        #expect(!disk.exists("/data/old-0"))
        let left = try disk.list("/data").map(\.name).filter { $0.hasPrefix("old-0.") }
        #expect(
            left.count == 1 && left.allSatisfy { $0.hasSuffix(scenario > 0 ? "-delete" : "-stray") }
        )
        #expect(
            shard.replicaManager.placement.unplaceable.isEmpty
                && shard.replicaManager.placement.unreadable.isEmpty)
        #expect(directory.hasStaleCheckpoints(name))
    }

    @Test(arguments: [true, false])
    func `an unknown topic's log is deleted only if the broker has replayed the topic's deletion`(
        isReplayed: Bool
    ) throws {
        try VirtualReplica.append(0, to: try #require(shard.replicaManager.partitions[key]).log)
        var removal = RemoveTopicRecord()
        removal.topicID = key.topicID.uuid
        publisher.loadSnapshot(topic, endingAt: position(2))
        if isReplayed {
            publisher.committed([.removeTopic(removal)], endingAt: position(3))
        } else {
            publisher.loadSnapshot([], endingAt: position(3))
        }
        publisher.registered(at: BrokerEpoch(3))
        let left = try disk.list("/data").map(\.name).filter { $0.hasPrefix("orders-0") }
        #expect(left.map { $0.hasSuffix(isReplayed ? "-delete" : "-stray") } == [true])
    }

    @Test func `a replica that was reassigned while the node was down is deleted`() throws {
        let (name, moved) = (
            TopicPartition("old", 0), PartitionKey(TopicID(UUID(high: 5, low: 6)), 0)
        )
        try disk.createDirectory("/data/old-0", withParents: false)
        shard.replicaManager.placement.unreadable[moved] = (name, directory)
        var move = PartitionChangeRecord()
        move.topicID = moved.topicID.uuid
        move.partitionID = 0
        (move.replicas, move.isr, move.leader) = ([2], [2], 2)
        publisher.committed(topic("old", moved) + [.partitionChange(move)], endingAt: position(2))
        publisher.registered(at: BrokerEpoch(3))
        publisher.committed([], endingAt: position(3))
        let left = try disk.list("/data").map(\.name).filter { $0.hasPrefix("old-0") }
        #expect(left.count == 1 && left.allSatisfy { $0.hasSuffix("-delete") })
    }

    /// Another event loop owns the deleted topic's log and renames its directory while the new log is being opened.
    @Test func `opening a log is retried if a deleted log of the same name is renamed meanwhile`()
        throws
    {
        let (old, new) = ("/data/again-0", PartitionKey(TopicID(UUID(high: 5, low: 6)), 0))
        try disk.createDirectory(old, withParents: false)
        _ = try disk.open("\(old)/00000000000000000000.log", .create)
        disk.fault = { [disk] operation, path in
            guard operation == "open", path.hasPrefix(old), path.hasSuffix(".log") else {
                return nil
            }
            disk.fault = { _, _ in nil }
            #expect(throws: Never.self) { try disk.rename(old, to: "\(old).1-delete") }
            return .notFound
        }
        publisher.committed(topic("again", new), endingAt: position(2))
        publisher.registered(at: BrokerEpoch(3))
        publisher.committed([], endingAt: position(3))
        #expect(shard.replicaManager.partitions[new] == nil && !directory.isOffline)
        loop.advance(.milliseconds(20))
        #expect(shard.replicaManager.partitions[new] != nil && !directory.isOffline)
    }

    @Test
    func
        `a registered broker immediately removes a log that a new metadata snapshot does not list`()
    {
        publisher.committed(topic, endingAt: position(2))
        publisher.committed([], endingAt: position(3))
        publisher.registered(at: BrokerEpoch(3))
        #expect(shard.replicaManager.partitions[key] != nil)
        publisher.loadSnapshot([], endingAt: position(9))
        #expect(shard.replicaManager.partitions[key] == nil)
    }
}

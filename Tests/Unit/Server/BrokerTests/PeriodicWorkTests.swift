import Bytes
import LogDirectories
import LogStorage
import Model
import Ports
import Replication
import Telemetry
import TestSupport
import Testing

@testable import LogManager
@testable import Replicas
@testable import RequestDispatch
@testable import ServerCore

@Suite("Periodic work of a broker with many partitions")
struct PeriodicWorkTests {
    private let replica: VirtualReplica
    private let gauges: PartitionGauges
    private var manager: ReplicaManager { replica.shard.replicaManager }

    /// Creates a broker that leads 500 empty partitions.
    init() throws {
        replica = try VirtualReplica(0)
        gauges = PartitionGauges(registry: replica.shard.context.node.metrics)
        replica.disk.write([], to: "/data/\(MetaProperties.fileName)")
        for index in (1..<500 as Range<Int32>).reversed() {
            let key = PartitionKey(replica.partition.key.topicID, index)
            let log = try PartitionLog.open(
                TopicPartition("orders", index), topicID: key.topicID, in: "/data/orders-\(index)",
                on: replica.disk, now: .none)
            manager.placement.adopt(
                LoadedLog(
                    key: key, log: log, directory: replica.directories[0], highWatermark: .zero))
            manager.partitions[key]?.apply(
                ReplicaAssignmentState(
                    leader: 1, leaderEpoch: 0, partitionEpoch: 0, replicas: [1],
                    inSyncReplicas: [1]))
        }
    }

    /// Refreshes the gauges, and returns the number of leaders that the metrics report.
    private func refreshGauges() -> Substring? {
        gauges.count(manager, replica.shard.fetcherManager, replica.shard.fetchSessions)
        let snapshot = manager.context.node.metrics.snapshot(at: replica.loop.now)
        return PrometheusEncoder.render(snapshot).utf8?.split(separator: "\n")
            .first { $0.hasPrefix(MetricCatalog.leaders.name) }?.split(separator: " ").last
    }

    @Test func `the gauges recount only the partitions that have changed`() {
        #expect(refreshGauges() == "500")
        #expect(manager.partitionsToRecount.isEmpty)
        replica.lead(by: 2, in: 1)
        manager.removePartition(manager.partitionsInOrder[7].key)
        #expect(manager.partitionsToRecount.map(\.name.partition) == [0, 7])
        #expect(refreshGauges() == "498")
        #expect(
            manager.partitionsInOrder.map(\.name) == manager.partitions.values.map(\.name).sorted())
    }

    @Test func `many deletions share one rewrite of the checkpoint files`() throws {
        let handle = replica.directories[0]
        let directory = try LogDirectory(handle.path, on: replica.disk)
        let scheduler = LogMaintenanceScheduler(
            node: manager.context.node, shards: [LoopBound(manager.maintenance, on: replica.loop)],
            directories: [LockedLogDirectory(directory: directory, handle: handle)])
        scheduler.requestCheckpoints()
        scheduler.start()
        replica.loop.run(.milliseconds(500))
        let round = handle.round
        for _ in 0..<5 {
            scheduler.requestCheckpoints(for: .deletion)
            replica.loop.run(.milliseconds(15))
        }
        replica.loop.run(.seconds(1))
        #expect(handle.round == round + 1)
        #expect(handle.areStaleEntriesRemoved(since: round))
    }

    @Test(arguments: [(6_000, 1), (30_000, 5), (60_000, 6)])
    func `the check for deleted segments visits each idle log once in at most six rounds`(
        count: Int, rounds: Int
    ) {
        var (rotation, visited) = (IdleLogRotation(), [Int]())
        for _ in 0..<rounds {
            rotation.beginRound(logCount: count)
            visited += (0..<count).filter(rotation.isDue)
        }
        #expect(visited.sorted() == Array(0..<count))
    }

    @Test func `merged checkpoint entries are sorted and keep the last offset of a partition`() {
        let (a, b, c) = (TopicPartition("a", 2), TopicPartition("a", 10), TopicPartition("b", 0))
        var entries: CheckpointEntries = [c: 1, a: 2]
        entries.merge([b: 3, c: 4])
        #expect(entries.sorted == [.init(a, 2), .init(b, 3), .init(c, 4)])
    }
}

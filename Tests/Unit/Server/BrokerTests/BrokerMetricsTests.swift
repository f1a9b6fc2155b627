import Bytes
import InternalRecords
import LogStorage
import Metadata
import Model
import Ports
import Replication
import Telemetry
import TestSupport
import Testing
import Wire

@testable import LogManager
@testable import Replicas
@testable import RequestDispatch
@testable import ServerCore

@Suite("Broker metrics")
struct BrokerMetricsTests {
    private let loop = VirtualLoop()
    private let node: Node
    private let directories: [LogDirectoryHandle]
    private let shard: Shard
    private let key = PartitionKey(TopicID(UUID(high: 3, low: 4)), 0)

    init() throws {
        node = try Node(on: loop)
        let flusher = VirtualFlusher(loop, node.world.fileSystem)
        directories = [0, 1].map { number in
            LogDirectoryHandle(
                id: DirectoryID(UUID(high: 1, low: number)), path: "/data\(number)",
                flusher: flusher, background: flusher)
        }
        shard = Shard(
            index: 0, loop: loop, node: node, storage: BrokerStorage(directories: directories))
    }

    private func text() -> String {
        PrometheusEncoder.render(node.metrics.snapshot(at: loop.now)).utf8 ?? ""
    }

    /// Makes the broker the leader of a partition with replicas 1 and 2 and ISR [1]. If `isAdding` is true, a
    /// reassignment is adding replica 2.
    private func lead(isAdding: Bool) throws {
        var (topic, partition) = (TopicRecord(), PartitionRecord())
        topic.name = "orders"
        topic.topicID = key.topicID.uuid
        partition.partitionID = 0
        partition.topicID = key.topicID.uuid
        partition.replicas = [1, 2]
        partition.isr = [1]
        partition.leader = 1
        if isAdding { partition.addingReplicas = [2] }
        _ = try shard.context.image.apply(.topic(topic))
        _ = try shard.context.image.apply(.partition(partition))
        let log = try PartitionLog.open(
            TopicPartition("orders", 0), topicID: key.topicID, in: "/data0/orders-0",
            on: node.world.fileSystem, now: .none)
        shard.replicaManager.placement.adopt(
            LoadedLog(key: key, log: log, directory: directories[0], highWatermark: .zero))
        shard.replicaManager.partitions[key]?.apply(
            ReplicaAssignmentState(
                leader: 1, leaderEpoch: 0, partitionEpoch: 1, replicas: [1, 2],
                inSyncReplicas: [1]))
    }

    @Test(arguments: [true, false])
    func `a replica that a reassignment is adding does not count as under-replicated`(
        isAdding: Bool
    ) throws {
        try lead(isAdding: isAdding)
        PartitionGauges(registry: node.metrics).count(
            shard.replicaManager, shard.fetcherManager, shard.fetchSessions)
        #expect(text().contains("underreplicatedpartitions \(isAdding ? 0 : 1)\n"))
    }

    @Test func `the metrics of a topic are removed when the topic is deleted`() {
        shard.context.metrics.recordAppend(topic: "orders", bytes: 100, records: 1)
        shard.context.metrics.recordAppend(topic: "events", bytes: 100, records: 1)
        #expect(text().contains("topic=\"orders\""))
        shard.context.metrics.topicDeleted("orders")
        #expect(!text().contains("topic=\"orders\""))
        #expect(text().contains("topic=\"events\""))
    }

    @Test func `the log size gauge exists only while the broker hosts the partition`() throws {
        try lead(isAdding: false)
        let gauges = PartitionGauges(registry: node.metrics)
        gauges.count(shard.replicaManager, shard.fetcherManager, shard.fetchSessions)
        #expect(text().contains("kafka_log_log_size{topic=\"orders\",partition=\"0\"} 0\n"))
        shard.replicaManager.removePartition(shard.replicaManager.partitionsInOrder[0].key)
        gauges.count(shard.replicaManager, shard.fetcherManager, shard.fetchSessions)
        #expect(!text().contains("kafka_log_log_size"))
    }

    @Test func `the cleaner gauges report the maximum over all log directories`() {
        var metrics = CleanerMetrics(registry: node.metrics, directories: directories)
        metrics.recordCheck(
            in: directories[0].id, dirtiest: 0.9, longest: .seconds(7), uncleanable: 2)
        metrics.recordCheck(in: directories[1].id, dirtiest: 0.1, longest: .zero, uncleanable: 0)
        #expect(text().contains("max_dirty_percent 90\n"))
        #expect(text().contains("max_compaction_delay_secs 7\n"))
        #expect(text().contains("partitions_count{logDirectory=\"/data0\"} 2\n"))
        metrics.recordCheck(in: directories[0].id, dirtiest: 0, longest: .zero, uncleanable: 0)
        #expect(text().contains("max_dirty_percent 10\n"))
    }

    @Test func `Fetch requests are counted in total and separately for followers and consumers`() {
        let metrics = node.metrics
        let requests = NetworkMetrics(registry: metrics)
        for isFollower in [true, true, false] {
            requests.requestStarted(.fetch, version: 17, isFollower: isFollower)
            requests.requestCompleted(
                .fetch, isFollower: isFollower, latency: .milliseconds(1), at: loop.now)
        }
        requests.requestStarted(.produce, version: 12)
        for (name, count) in [("Fetch", 3), ("FetchFollower", 2), ("FetchConsumer", 1)] {
            #expect(
                text().contains("requests_total{request=\"\(name)\",version=\"17\"} \(count)\n"))
            #expect(text().contains("totaltimems_count{request=\"\(name)\"} \(count)\n"))
        }
        #expect(text().contains("requests_total{request=\"Produce\",version=\"12\"} 1\n"))
    }

    @Test func `request totals include failures, and expirations are counted by type`() {
        let metrics = ShardMetrics(registry: node.metrics, shard: 0)
        metrics.recordAppend(topic: "orders", bytes: 10, records: 1)
        metrics.produceFailed(topic: "orders")
        metrics.fetchFailed(topic: "orders")
        metrics.produceExpired()
        metrics.fetchExpired(isFollower: true)
        metrics.recordSync(files: 3, latency: .milliseconds(1), at: loop.now)
        for line in [
            "totalproducerequests_total{topic=\"orders\"} 2", "martlet_flush_files_sum 3.0",
            "failedproducerequests_total{topic=\"orders\"} 1",
            "failedfetchrequests_total{topic=\"orders\"} 1",
            "delayedproducemetrics_expires_total 1",
            "delayedfetchmetrics_expires_total{fetcherType=\"follower\"} 1",
            "delayedfetchmetrics_expires_total{fetcherType=\"consumer\"} 0",
        ] { #expect(text().contains(line + "\n")) }
    }

    @Test func `CORRUPT_MESSAGE counts as a failed fetch but NOT_LEADER_OR_FOLLOWER does not`() {
        #expect(FetchPartitionResult.failure(.corruptMessage).isFailure)
        #expect(!FetchPartitionResult.failure(.notLeaderOrFollower).isFailure)
        #expect(!FetchPartitionResult().isFailure)
    }
}

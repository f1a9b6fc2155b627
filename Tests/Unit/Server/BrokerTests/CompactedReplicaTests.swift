import Bytes
import LogDirectories
import LogIntegrity
import LogStorage
import Model
import Ports
import Records
import ReplicaRecovery
import Replication
import Telemetry
import TestSupport
import Testing

@testable import LogManager
@testable import Replicas
@testable import RequestDispatch
@testable import ServerCore

/// The leader of one compacted partition, with a virtual event loop and two in-memory log directories.
struct CompactedReplica {
    let loop = VirtualLoop()
    let disk: MemoryFileSystem
    let directories: [LogDirectoryHandle]
    let shard: Shard
    let partition: Partition
    static let path = "/data/orders-0/00000000000000000000.log"

    /// Creates a log of four synced segments that contains a deleted key.
    init(_ settings: [String] = []) throws {
        let all = [
            "log.cleanup.policy=compact", "log.segment.bytes=1048576",
            "log.cleaner.min.cleanable.ratio=0.01", "log.cleaner.backoff.ms=1000",
            "log.cleaner.delete.retention.ms=0",
        ]
        let node = try Node(on: loop, all + settings)
        disk = try #require(node.world.fileSystem as? MemoryFileSystem)
        let flusher = VirtualFlusher(loop, disk)
        var directories: [LogDirectoryHandle] = []
        for (number, path) in ["/data", "/other"].enumerated() {
            try disk.createDirectory(path, withParents: true)
            directories.append(
                LogDirectoryHandle(
                    id: DirectoryID(UUID(high: 1, low: UInt64(number))), path: path,
                    flusher: flusher, background: flusher))
        }
        self.directories = directories
        shard = Shard(
            index: 0, loop: loop, node: node, storage: BrokerStorage(directories: directories))
        shard.connect(to: ShardGroup([shard]))
        let key = PartitionKey(TopicID(UUID(high: 3, low: 4)), 0)
        let log = try PartitionLog.open(
            TopicPartition("orders", 0), topicID: key.topicID, in: "/data/orders-0",
            configuration: shard.replicaManager.topicSettings.settings(of: "orders").log, on: disk,
            now: loop.wallTime)
        for (key, value) in [("deleted", "old"), ("deleted", nil)] {
            try Self.append(key, value, to: log, at: loop)
            for number in 0..<20 {
                try Self.append("\(number % 5)", "\(number)", to: log, at: loop)
            }
        }
        if let ticket = try log.prepareCheckpoint() {
            try ticket.sync(on: disk)
            log.flushCompleted(ticket)
        }
        log.recoveryPointWritten(log.recoveryPoint)
        shard.replicaManager.placement.adopt(
            LoadedLog(
                key: key, log: log, directory: directories[0], highWatermark: log.logEndOffset))
        partition = try #require(shard.replicaManager.partitions[key])
        partition.apply(
            ReplicaAssignmentState(
                leader: 1, leaderEpoch: 0, partitionEpoch: 1, replicas: [1], inSyncReplicas: [1]))
        loop.run(.seconds(1))
    }

    private static func append(
        _ key: String, _ value: String?, to log: PartitionLog, at loop: VirtualLoop
    ) throws {
        var builder = RecordBatchBuilder(RecordBatchBuilder.Options())
        let size = key == "deleted" ? 0 : 100_000
        builder.append(
            timestamp: loop.wallTime, key: SharedBytes(utf8: key),
            value: value.map { SharedBytes(utf8: $0 + String(repeating: ".", count: size)) })
        var batch = try RecordBatchView(builder.finish())
        _ = try log.append(&batch, epoch: 0, now: loop.wallTime)
    }

    /// Returns the last value that a consumer reads for the deleted key, or nil if the key is absent or ends in a
    /// tombstone.
    func deleted() throws -> String? {
        var (offset, found) = (partition.log.logStartOffset, String?.none)
        while offset < partition.log.logEndOffset {
            let slice = try partition.log.read(
                from: offset, upTo: partition.log.logEndOffset, maxBytes: 1 << 20,
                minOneBatch: true)
            var batches = RecordBatchSequence(try slice.load())
            while let batch = try batches.next() {
                offset = batch.nextOffset
                var records = try batch.records()
                while let record = try records.next() {
                    if record.key?.utf8 == "deleted" { found = record.value?.utf8 }
                }
            }
        }
        return found
    }

    func metrics() -> String {
        PrometheusEncoder.render(shard.context.node.metrics.snapshot(at: loop.now)).utf8 ?? ""
    }
}

@Suite("Log compaction on a replica")
struct CompactedReplicaTests {
    /// If compaction ran during the move, it could remove a tombstone from the source log while the copy keeps the
    /// deleted value.
    @Test func `a log is not compacted while it is copied to another log directory`() throws {
        let replica = try CompactedReplica([
            "replica.alter.log.dirs.io.max.bytes.per.second=100000"
        ])
        replica.partition.move(to: replica.directories[1])
        replica.shard.startCleanerAndScrubber()
        replica.loop.run(.seconds(10))
        #expect(replica.partition.future != nil)
        #expect(replica.partition.log.cleanedUpTo == .zero)
        replica.loop.run(.seconds(100)) { replica.partition.future == nil }
        #expect(replica.partition.directory === replica.directories[1])
        replica.loop.run(.seconds(10)) { replica.partition.log.cleanedUpTo > .zero }
        #expect(replica.partition.log.cleanedUpTo > .zero)
        #expect(try replica.deleted() == nil)
    }

    /// Recovery would treat compaction's offset gaps above the recovery point as corruption and truncate the log there.
    @Test func `a log is not compacted above its checkpointed recovery point`() throws {
        let replica = try CompactedReplica()
        let (shard, log) = (replica.shard, replica.partition.log)
        log.recoveryPointWritten(.zero)
        let id = replica.directories[0].id
        shard.replicaManager.maintenance.recoveryRounds[id] = 1
        let points = try #require(shard.replicaManager.maintenance.offsets(.recoveryPoint)[id])
        shard.startCleanerAndScrubber()
        replica.loop.run(.seconds(10))
        #expect(log.cleanedUpTo == .zero)
        shard.replicaManager.maintenance.recoveryPointsWritten(points, in: id, of: 1)
        replica.loop.run(.seconds(10)) { log.cleanedUpTo > .zero }
        #expect(log.cleanedUpTo > .zero)
    }

    /// Retention cannot delete segments during a compaction, and the next compaction may start immediately.
    @Test func `retention is applied to a log as soon as its compaction finishes`() throws {
        let replica = try CompactedReplica([
            "log.cleanup.policy=compact,delete", "log.retention.bytes=1",
        ])
        replica.shard.startCleanerAndScrubber()
        replica.loop.run(.seconds(10)) { replica.partition.log.cleanedUpTo > .zero }
        #expect(replica.partition.log.logStartOffset > .zero)
    }

    @Test func `a running compaction is aborted when a log directory move starts`() throws {
        let replica = try CompactedReplica([
            "replica.alter.log.dirs.io.max.bytes.per.second=100000",
            "log.cleaner.io.max.bytes.per.second=1000000",
        ])
        replica.shard.startCleanerAndScrubber()
        replica.loop.run(.seconds(10)) { replica.partition.log.isCleaning }
        #expect(replica.partition.log.isCleaning)
        replica.partition.move(to: replica.directories[1])
        replica.loop.run(.seconds(10))
        #expect(replica.partition.future != nil)
        #expect(!replica.partition.log.isCleaning)
        #expect(replica.partition.log.cleanedUpTo == .zero)
        #expect(replica.disk.names("/data/orders-0").allSatisfy { !$0.hasSuffix(".cleaned") })
    }

    @Test func `a corrupt log is marked uncleanable and is compacted after it is repaired`() throws
    {
        let replica = try CompactedReplica(["log.scrub.interval.ms=30000"])
        let name = "uncleanable_partitions_count{logDirectory=\"/data\"}"
        let intact = try #require(replica.disk.contents(CompactedReplica.path))
        var corrupted = intact
        corrupted[300_000] ^= 4
        replica.disk.write(corrupted, to: CompactedReplica.path)
        replica.shard.startCleanerAndScrubber()
        replica.loop.run(.seconds(10))
        #expect(replica.partition.log.cleanedUpTo == .zero)
        #expect(replica.metrics().contains("\(name) 1\n"))
        // No other replica can take the leadership over.
        replica.loop.run(.seconds(10))
        #expect(replica.partition.log.repairState == .failed)
        replica.disk.write(intact, to: CompactedReplica.path)
        // The next round of the scrubber finds the segment intact.
        replica.loop.run(.seconds(20))
        #expect(replica.partition.log.cleanedUpTo > .zero)
        #expect(replica.metrics().contains("\(name) 0\n"))
    }
}

@Suite("Log cleaner memory")
struct CleaningMemoryTests {
    @Test func `concurrent compactions share the cleaner memory according to their needs`() {
        let (memory, mebibyte) = (CleanerMemoryPool(), 1 << 20)
        #expect(memory.reserve(1000, of: 16 * mebibyte) == 1000)
        memory.release(1000)
        #expect(memory.reserve(100 * mebibyte, of: 16 * mebibyte) == 8 * mebibyte)
        #expect(memory.reserve(100 * mebibyte, of: 16 * mebibyte) == 4 * mebibyte)
        #expect(memory.reserve(3 * mebibyte, of: 16 * mebibyte) == 2 * mebibyte)
        #expect(memory.reserve(3 * mebibyte, of: 16 * mebibyte) == mebibyte)
        #expect(memory.reserve(3 * mebibyte, of: 16 * mebibyte) == mebibyte)
        #expect(memory.reserve(3 * mebibyte, of: 16 * mebibyte) == nil)
        memory.release(8 * mebibyte)
        #expect(memory.reserve(3 * mebibyte, of: 16 * mebibyte) == 3 * mebibyte)
    }

    @Test func `one compaction can start however small the cleaner memory limit is`() {
        #expect(CleanerMemoryPool().reserve(1 << 20, of: 1000) == 1000)
    }
}

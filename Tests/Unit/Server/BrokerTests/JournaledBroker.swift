import Bytes
import LogDirectories
import LogIntegrity
import LogStorage
import Model
import Ports
import Records
import TestSupport
import Testing

@testable import LogManager
@testable import Replicas
@testable import RequestDispatch
@testable import ServerCore

/// A broker with one journaled log directory on an in-memory disk. Each log starts with one synced record, and
/// keeps its later small batches in memory.
struct JournaledBroker {
    static let topicID = TopicID(UUID(high: 3, low: 4))

    let loop = VirtualLoop()
    let disk: MemoryFileSystem
    let handle: LogDirectoryHandle
    let journalFlusher: VirtualFlusher
    let shard: Shard
    let scheduler: LogMaintenanceScheduler
    private(set) var partitions: [Partition] = []

    var partition: Partition { partitions[0] }
    var log: PartitionLog { partition.log }

    init(logs: Int32 = 1, _ settings: [String] = []) throws {
        let node = try Node(
            on: loop, ["replica.high.watermark.checkpoint.interval.ms=3600000"] + settings)
        disk = try #require(node.world.fileSystem as? MemoryFileSystem)
        for path in ["/data", "/other"] { try disk.createDirectory(path, withParents: true) }
        disk.write([], to: "/data/\(MetaProperties.fileName)")
        try disk.syncDirectory("/")
        journalFlusher = VirtualFlusher(loop, disk)
        handle = LogDirectoryHandle(
            id: DirectoryID(UUID(high: 1, low: 2)), path: "/data",
            flusher: VirtualFlusher(loop, disk),
            background: VirtualFlusher(loop, disk),
            journal: Journal(in: "/data", flusher: journalFlusher, on: disk))
        handle.reserve = try DiskReserve(
            in: "/data", tailLimits: .init(initial: 4 << 20, memory: 4 << 20), on: disk
        ) {}
        try handle.reserve?.tails.allocateDiskSpace()
        try handle.openJournal(node)
        shard = Shard(
            index: 0, loop: loop, node: node, storage: BrokerStorage(directories: [handle]))
        shard.connect(to: ShardGroup([shard]))
        scheduler = LogMaintenanceScheduler(
            node: node, shards: [LoopBound(shard.replicaManager.maintenance, on: loop)],
            directories: [
                LockedLogDirectory(directory: try LogDirectory("/data", on: disk), handle: handle)
            ])
        scheduler.start()
        for index in 0..<logs { partitions.append(try addLog(index, id: UInt64(index))) }
    }

    func addLog(_ index: Int32, id: UInt64) throws -> Partition {
        let (key, name) = (PartitionKey(Self.topicID, index), TopicPartition("orders", index))
        let log = try PartitionLog.open(
            name, topicID: key.topicID, in: handle.path(of: name),
            newID: LogIdentity(UUID(high: 9, low: id)),
            on: disk, now: 0)
        try VirtualReplica.append(0, to: log)
        try log.flush()
        shard.replicaManager.placement.adopt(
            LoadedLog(key: key, log: log, directory: handle, highWatermark: 0))
        return try #require(shard.replicaManager.partitions[key])
    }

    /// Appends a batch with one record to each of `partitions`, and runs their commits.
    func write(_ value: String = "value", to partitions: [Partition]? = nil) throws {
        for partition in partitions ?? self.partitions {
            partition.log.tailBudget = handle.tailBudget
            try append(value, to: partition.log)
            partition.log.tailBudget = nil
            partition.syncIfNeeded()
        }
        loop.run(.zero)
    }

    func append(_ value: String, to log: PartitionLog) throws {
        var builder = RecordBatchBuilder(RecordBatchBuilder.Options())
        builder.append(
            timestamp: Timestamp(log.logEndOffset.rawValue), key: nil,
            value: SharedBytes(utf8: value))
        var batch = try RecordBatchView(try builder.finish())
        _ = try log.append(&batch, epoch: 0, now: 0)
    }

    /// Returns the number of file and directory syncs during `body`.
    func syncs(during body: () throws -> Void) rethrows -> Int {
        let before = disk.syncs + disk.directorySyncs
        try body()
        return disk.syncs + disk.directorySyncs - before
    }

    /// Lets the write-back queue flush all logs, and the journal release all groups.
    func runWriteBack() { loop.run(.seconds(2)) }

    /// Replays the journal and opens the log at `path`, as a startup does.
    func recover(
        _ path: String = "/data/orders-0", recoveryPoint: Offset = .zero, hadGuard: Bool = false
    ) throws -> (
        log: PartitionLog, journal: JournalRecovery
    ) {
        let journal = try JournalRecovery(
            of: "/data", among: ["/data", "/other"], hadGuard: hadGuard, on: disk)
        var history = LogCheckpointState(recoveryPoint: recoveryPoint)
        journal.addEvidence(aboutLogAt: path, to: &history)
        let name = TopicPartition("orders", 0)
        return (
            try PartitionLog.open(name, topicID: nil, in: path, history: history, on: disk, now: 0),
            journal
        )
    }

    /// Returns the record values of the log at `path`, without the first record, which has no value.
    func values(in path: String = "/data/orders-0") throws -> [String] {
        var values: [String] = []
        var batches: [RecordBatchView] = []
        try ReadOnlyLog(in: path, on: disk).forEachBatch { batch in
            batches.append(batch)
            return true
        }
        for batch in batches {
            var records = try batch.records()
            while let record = try records.next() {
                values += record.value?.utf8.map { [$0] } ?? []
            }
        }
        return values
    }

    /// Simulates a power loss that removes all unsynced bytes of the first segment of the first log.
    func losePower(keepingBytes size: Int64) throws {
        disk.crash(keepEverything: true)
        try disk.open("/data/orders-0/00000000000000000000.log", .readWrite).truncate(to: size)
    }
}

import Bytes
import LogStorage
import Model
import Ports
import Records
import Replication
import TestSupport
import Testing

@testable import LogManager
@testable import Replicas
@testable import RequestDispatch
@testable import ServerCore

/// A test fixture for one replica, initially the leader, with a virtual event loop and an in-memory disk. Each of its
/// two log directories has its own flusher.
struct VirtualReplica {
    let loop = VirtualLoop()
    let disk: MemoryFileSystem
    /// The flusher of each log directory.
    let flushers: [VirtualFlusher]
    let directories: [LogDirectoryHandle]
    let shard: Shard
    let partition: Partition

    /// Creates a leader replica whose log holds `count` records.
    ///
    /// - Parameter count: The number of single-record batches to append and sync.
    /// - Parameter errors: Receives the log lines at the error level.
    init(
        _ count: Int, _ settings: [String] = [],
        errors: @escaping @Sendable (String) -> Void = { print($0) }
    ) throws {
        let node = try Node(on: loop, settings, errors: errors)
        disk = try #require(node.world.fileSystem as? MemoryFileSystem)
        var (flushers, directories): ([VirtualFlusher], [LogDirectoryHandle]) = ([], [])
        for (number, path) in ["/data", "/other"].enumerated() {
            try disk.createDirectory(path, withParents: true)
            flushers.append(VirtualFlusher(loop, disk))
            directories.append(
                LogDirectoryHandle(
                    id: DirectoryID(UUID(high: 1, low: UInt64(number))), path: path,
                    flusher: flushers[number], background: VirtualFlusher(loop, disk)))
        }
        (self.flushers, self.directories) = (flushers, directories)
        shard = Shard(
            index: 0, loop: loop, node: node, storage: BrokerStorage(directories: directories))
        shard.connect(to: ShardGroup([shard]))
        let key = PartitionKey(TopicID(UUID(high: 3, low: 4)), 0)
        let log = try PartitionLog.open(
            TopicPartition("orders", 0), topicID: key.topicID, in: "/data/orders-0",
            configuration: shard.replicaManager.topicSettings.settings(of: "orders").log, on: disk,
            now: loop.wallTime)
        for number in 0..<count { try Self.append(number, to: log) }
        try log.flush()
        log.recoveryPointWritten(log.recoveryPoint)
        shard.replicaManager.placement.adopt(
            LoadedLog(
                key: key, log: log, directory: directories[0], highWatermark: log.logEndOffset))
        partition = try #require(shard.replicaManager.partitions[key])
        lead(by: 1, in: 0)
    }

    static func append(_ number: Int, to log: PartitionLog) throws {
        var batch = try RecordBatchView(batch(of: 1, from: Offset(Int64(number))))
        _ = try log.append(&batch, epoch: 0, now: 0)
    }

    static func batch(of count: Int, from base: Offset) throws -> SharedBytes {
        var options = RecordBatchBuilder.Options()
        options.baseOffset = base
        options.partitionLeaderEpoch = 0
        var builder = RecordBatchBuilder(options)
        for _ in 0..<count { builder.append(timestamp: 0, key: nil, value: nil) }
        return try builder.finish()
    }

    /// Appends one record as the leader.
    func append() throws {
        try Self.append(Int(partition.log.logEndOffset.rawValue), to: partition.log)
        partition.leader?.appended(upTo: partition.log.logEndOffset, now: .zero)
        partition.syncIfNeeded()
    }

    /// Starts a new leader epoch. If this replica (broker 1) is the leader, it is the only ISR member.
    func lead(by leader: BrokerID, in epoch: LeaderEpoch) {
        partition.apply(
            ReplicaAssignmentState(
                leader: leader, leaderEpoch: epoch, partitionEpoch: PartitionEpoch(epoch.rawValue),
                replicas: [1, 2, 3], inSyncReplicas: leader == 1 ? [1] : [1, 2, 3]))
    }

    /// Flips a bit in the batch at `offset`, and records the damage as the scrubber would.
    func damageBatch(at offset: Offset) throws {
        let log = partition.log
        let slice = try log.read(from: offset, upTo: offset.next, maxBytes: 1, minOneBatch: true)
        let path = log.segmentPath(at: offset)
        var bytes = try #require(disk.contents(path))
        bytes[slice.start.position + slice.count - 1] ^= 1
        disk.write(bytes, to: path)
        log.releaseFiles()
        var scan = try #require(log.scan(at: offset, below: log.logEndOffset))
        _ = try scan.step()
        log.recordDamage(of: scan)
        partition.checkForDamage()
    }

    /// Returns the names of the partition's future-replica and deleted-log directories.
    func leftoverDirectories() throws -> [String] {
        try directories.flatMap { try disk.list($0.path).map(\.name) }
            .filter { $0.hasPrefix("orders-0.") }
    }
}

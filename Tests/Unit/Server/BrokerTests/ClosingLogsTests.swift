import LogDirectories
import LogIntegrity
import LogStorage
import Model
import Ports
import Records
import Synchronization
import TestSupport
import Testing

@testable import LogManager
@testable import Replicas
@testable import RequestDispatch
@testable import ServerCore

@Suite("Closing logs on clean shutdown")
struct ClosingLogsTests {
    private static let count: Int32 = 20

    private let loop = VirtualLoop()
    private let disk: MemoryFileSystem
    private let flusher: VirtualFlusher
    private let directory: LogDirectory
    private let shard: Shard
    private let maintenance: LogMaintenanceScheduler

    /// Creates a broker with `count` logs, each holding one record that is not synced.
    init() throws {
        let node = try Node(on: loop)
        disk = try #require(node.world.fileSystem as? MemoryFileSystem)
        try disk.createDirectory("/data", withParents: true)
        try disk.syncDirectory("/")
        flusher = VirtualFlusher(loop, disk)
        directory = try LogDirectory("/data", on: disk)
        try directory.createGuard(salt: 1)
        let handle = LogDirectoryHandle(
            id: DirectoryID(UUID(high: 1, low: 2)), path: "/data", flusher: flusher,
            background: flusher)
        shard = Shard(
            index: 0, loop: loop, node: node, storage: BrokerStorage(directories: [handle]))
        for index in 0..<Self.count {
            let key = PartitionKey(TopicID(UUID(high: 3, low: 4)), index)
            let name = TopicPartition("orders", index)
            let log = try PartitionLog.open(
                name, topicID: key.topicID, in: handle.path(of: name), on: disk, now: 0)
            var batch = try RecordBatchView(try VirtualReplica.batch(of: 1, from: 0))
            _ = try log.append(&batch, epoch: 0, now: 0)
            shard.replicaManager.placement.adopt(
                LoadedLog(key: key, log: log, directory: handle, highWatermark: 0))
        }
        maintenance = LogMaintenanceScheduler(
            node: node, shards: [LoopBound(shard.replicaManager.maintenance, on: loop)],
            directories: [LockedLogDirectory(directory: directory, handle: handle)])
        maintenance.start()
    }

    private func stop() {
        let isDone = Atomic(false)
        maintenance.closeLogs(epoch: 5) { isDone.store(true, ordering: .relaxed) }
        loop.run(.seconds(1))
        let hasEnded = isDone.load(ordering: .relaxed)
        #expect(hasEnded)
    }

    /// Syncing thousands of logs one at a time would exceed the time that a process is given to shut down.
    @Test func `a clean shutdown syncs all logs through the flusher, not on the event loop`() {
        let alone = Atomic(0)
        disk.onSync = { [flusher] in
            if !flusher.isWorking { alone.add(1, ordering: .relaxed) }
        }
        stop()
        let count = alone.load(ordering: .relaxed)
        #expect(count == 0)
    }

    @Test(arguments: OffsetCheckpoint.Kind.allCases.map(\.rawValue) + [CleanShutdownFile.name])
    func `a shutdown keeps the guard if it cannot write a file that Kafka reads`(name: String) {
        disk.fault = { _, path in path.contains(name) ? .failed : nil }
        stop()
        #expect(directory.kafkaGuard.exists)
    }

    @Test func `a clean shutdown keeps the guard of a directory with an incomplete log`() throws {
        try shard.replicaManager.partitionsInOrder[3].log.markIncomplete()
        stop()
        #expect(try directory.cleanShutdown() != nil && directory.kafkaGuard.exists)
    }

    @Test(arguments: [
        ("orders-0.\(String(repeating: "0", count: 32))-future", false),
        ("other-0.\(String(repeating: "0", count: 32))-future", true), ("other-0", true),
    ])
    func
        `a clean shutdown keeps the guard beside an unopened log, unless it can delete that log as a copy`(
            name: String, isKept: Bool
        ) throws
    {
        try disk.createDirectory("/data/\(name)", withParents: false)
        stop()
        #expect([directory.kafkaGuard.exists, disk.exists("/data/\(name)")] == [isKept, isKept])
    }

    /// Returns the errors with which the first partition rejects a write and a read.
    private func errorsOfRequests() throws -> [ErrorCode?] {
        let partition = try #require(shard.replicaManager.partitionsInOrder.first)
        let part = PartitionProduceRequest(
            index: 0, key: partition.key, records: try VirtualReplica.batch(of: 1, from: 0))
        guard case .rejected(let write) = partition.append(part, acknowledgement: .all, version: 9)
        else { return [] }
        return [write.error, partition.validateEpochAndRole(currentLeaderEpoch: .none)?.error]
    }

    @Test func `a request after the logs were closed fails with NOT_LEADER_OR_FOLLOWER`() throws {
        stop()
        #expect(try errorsOfRequests() == [.notLeaderOrFollower, .notLeaderOrFollower])
    }

    @Test func `a request to an offline replica of a running broker fails with a storage error`()
        throws
    {
        shard.replicaManager.partitionsInOrder[0].goOffline()
        #expect(try errorsOfRequests() == [.kafkaStorageError, .kafkaStorageError])
    }

    @Test func `the clean shutdown marker is written once all logs are durable`() throws {
        stop()
        disk.crash()
        let contents = try directory.takeContents()
        #expect(contents.cleanShutdown?.brokerEpoch == 5)
        #expect(contents.logs.count == Int(Self.count) && !directory.kafkaGuard.exists)
        for (name, path) in contents.logs {
            let log = try PartitionLog.open(
                name, topicID: nil, in: path, history: contents.checkpointState(of: name), on: disk,
                now: 0)
            #expect(log.logEndOffset == 1)
            var expected = LogRecoveryReport()
            expected.branches = [.cleanShutdownTrusted]
            #expect(log.recoveryReport == expected)
        }
    }

    @Test func `a shutdown after a failed sync does not record the failed batches as synced`()
        throws
    {
        let partition = try #require(shard.replicaManager.partitionsInOrder.first)
        disk.fault = { operation, _ in operation == "sync" ? .failed : nil }
        partition.syncIfNeeded()
        loop.run(.seconds(1))
        try #require(partition.directory.isOffline)
        disk.fault = { _, _ in nil }
        stop()
        #expect(
            try ManifestHead.read(in: partition.log.directory, on: disk)?.syncedPoint.offset == 0)
    }

    @Test func `no clean shutdown marker is written if a log fails to sync`() throws {
        disk.fault = { operation, path in
            operation == "sync" && path.hasSuffix("orders-7/00000000000000000000.log")
                ? .failed : nil
        }
        stop()
        let contents = try directory.takeContents()
        #expect(contents.cleanShutdown == nil)
        #expect(contents.recoveryPoints.isEmpty)
    }
}

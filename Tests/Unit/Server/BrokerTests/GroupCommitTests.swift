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

@Suite("Group commit")
struct GroupCommitTests {
    /// A flusher whose syncs complete when the test calls `end`.
    private final class ManualFlusher: Flusher {
        let busySince: Instant? = nil
        private let requests = Mutex<[(paths: [String], end: @Sendable (FileError?) -> Void)]>([])

        var pendingSyncs: [[String]] { requests.withLock { $0.map(\.paths) } }

        func end(_ index: Int, failure: FileError? = nil) {
            requests.withLock { $0.remove(at: index) }.end(failure)
        }

        func sync(
            _ files: [any File], paths: [SyncPath], on loop: any EventLoop,
            completion: @escaping @Sendable (FileError?) -> Void
        ) {
            let names = files.map { String($0.path.split(separator: "/")[1]) }
            requests.withLock { $0.append((names, completion)) }
        }

        func perform(_ work: @escaping @Sendable () -> Void) { Issue.record("Expected a sync.") }
    }

    private let replica: VirtualReplica
    private let flusher = ManualFlusher()
    private let partitions: [Partition]

    init() throws {
        let replica = try VirtualReplica(0)
        self.replica = replica
        let directory = LogDirectoryHandle(
            id: DirectoryID(UUID(high: 9, low: 9)), path: "/data", flusher: flusher,
            background: flusher)
        partitions = try [1, 2].map { (number: Int32) in
            let key = PartitionKey(replica.partition.key.topicID, number)
            let log = try PartitionLog.open(
                TopicPartition("orders", number), topicID: key.topicID,
                in: "/data/orders-\(number)", on: replica.disk, now: 0)
            try VirtualReplica.append(0, to: log)
            try log.flush()
            replica.shard.replicaManager.placement.adopt(
                LoadedLog(key: key, log: log, directory: directory, highWatermark: 1))
            return try #require(replica.shard.replicaManager.partitions[key])
        }
    }

    /// Runs one event loop iteration that appends a record to each of the given partitions.
    private func write(_ indexes: Int...) throws {
        for partition in indexes.map({ partitions[$0] }) {
            try VirtualReplica.append(0, to: partition.log)
            partition.syncIfNeeded()
        }
        replica.loop.run(.zero)
    }

    @Test func `all writes of one event loop iteration share one fsync request`() throws {
        try write(0, 1, 0)
        #expect(flusher.pendingSyncs == [["orders-1", "orders-2"]])
        flusher.end(0)
        try write()
        #expect(flusher.pendingSyncs.isEmpty && partitions.map(\.log.durableOffset) == [3, 2])
    }

    @Test func `a partition does not wait for the fsync of another partition`() throws {
        try write(0)
        try write(1)
        try #require(flusher.pendingSyncs == [["orders-1"], ["orders-2"]])
        flusher.end(1)
        #expect(partitions.map(\.log.durableOffset) == [1, 2])
    }

    @Test func `an fsync that succeeds after a failed fsync of the same log makes nothing durable`()
        throws
    {
        try write(0)
        partitions[0].advanceRecoveryPoint {}
        try #require(flusher.pendingSyncs.count == 2)
        flusher.end(0, failure: FileError(.failed, operation: "fdatasync", path: "", reason: "EIO"))
        flusher.end(0)
        let log = partitions[0].log
        #expect(
            [log.durableOffset, log.recoveryPoint, log.manifestHead.syncedPoint.offset] == [
                1, 1, 1,
            ])
    }

    @Test func `all writes that arrive during an fsync share one follow-up fsync`() throws {
        for _ in 0..<5 { try write(0) }
        #expect(flusher.pendingSyncs.count == 1)
        flusher.end(0)
        #expect(partitions[0].log.durableOffset == 2)
        try write()
        try #require(flusher.pendingSyncs.count == 1)
        flusher.end(0)
        try write()
        #expect(flusher.pendingSyncs.isEmpty && partitions[0].log.durableOffset == 6)
    }
}

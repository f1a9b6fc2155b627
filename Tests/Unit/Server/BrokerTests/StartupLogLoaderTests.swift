import Bytes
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
@testable import ReplicaRecovery
@testable import Replicas
@testable import RequestDispatch
@testable import ServerCore

@Suite("Log loading at startup")
struct LogLoadingTests {
    private let loop = VirtualLoop()
    private let node: Node
    private let disk: MemoryFileSystem
    private let directories: [LockedLogDirectory]
    private let shard: Shard

    /// Creates two log directories after a clean shutdown. The first has a checkpoint entry for a log of seven records.
    init() throws {
        node = try Node(on: loop, ["num.recovery.threads.per.data.dir=1"])
        disk = try #require(node.world.fileSystem as? MemoryFileSystem)
        directories = try ["/data", "/other"].enumerated().map { [disk, loop] index, path in
            try disk.createDirectory(path, withParents: true)
            let directory = try LogDirectory(path, on: disk)
            try directory.markCleanShutdown(brokerEpoch: 5)
            let flusher = VirtualFlusher(loop, disk)
            return LockedLogDirectory(
                directory: directory,
                handle: LogDirectoryHandle(
                    id: DirectoryID(UUID(high: 7, low: UInt64(index))), path: path,
                    flusher: flusher, background: flusher))
        }
        try directories[0].directory.write(.recoveryPoint, [TopicPartition("orders", 0): 7])
        shard = Shard(
            index: 0, loop: loop, node: node,
            storage: BrokerStorage(directories: directories.map(\.handle)))
    }

    private final class OutcomeRecorder: Sendable {
        let outcome = Mutex<StartupLogLoader.Outcome?>(nil)
    }

    private func start() throws -> StartupLogLoader.Outcome {
        let recorder = OutcomeRecorder()
        StartupLogLoader(
            node: node, shards: [LoopBound(shard.replicaManager.placement, on: loop)],
            directories: directories, now: 0
        ) { outcome in
            recorder.outcome.withLock { $0 = outcome }
        }.start()
        loop.run(.milliseconds(500))
        return try #require(recorder.outcome.withLock { $0 })
    }

    @Test func `a restart with a missing log does not report the previous broker epoch`() throws {
        #expect(try start().previousRun.epoch == .none)
    }

    @Test func `a startup durably guards every log directory`() throws {
        try disk.syncDirectory("/")
        _ = try start()
        disk.crash()
        #expect(directories.allSatisfy { $0.directory.kafkaGuard.exists })
    }

    @Test func `a restart reports the previous broker epoch if a log was moved manually`() throws {
        try disk.createDirectory("/other/orders-0", withParents: false)
        #expect(try start().previousRun.epoch == 5)
    }

    /// The log's checkpoint entries stayed in the old directory, and the shutdown was unclean.
    @Test func `a manually moved compacted log is not truncated at its offset gaps`() throws {
        for open in directories { _ = try open.directory.takeContents() }
        let id = TopicID(UUID(high: 3, low: 4))
        try disk.createDirectory("/other/orders-0", withParents: false)
        disk.write(
            Array("version: 0\ntopic_id: \(id)".utf8), to: "/other/orders-0/partition.metadata")
        for (base, name) in [(0 as Offset, "00"), (10, "10")] {
            var options = RecordBatchBuilder.Options()
            options.baseOffset = base
            options.partitionLeaderEpoch = 0
            var builder = RecordBatchBuilder(options)
            builder.append(timestamp: 0, key: nil, value: nil)
            disk.write(
                try builder.finish().array, to: "/other/orders-0/000000000000000000\(name).log")
        }
        _ = try start()
        #expect(shard.replicaManager.partitions[PartitionKey(id, 0)]?.log.logEndOffset == 11)
    }

    /// Regression test for simulation seed 5655. After a power failure, only the second of the future replica's two
    /// segments was on disk.
    @Test func `recovery discards the segments of a future replica that follow a gap`() throws {
        let (id, name) = (TopicID(UUID(high: 3, low: 4)), TopicPartition("events", 0))
        let log = directories[0].handle.path(of: name)
        let copy = directories[1].handle.path(ofFuture: name, UUID(high: 5, low: 6))
        let batches = try [0, 1].map { try VirtualReplica.batch(of: 1, from: $0).array }
        for (path, first) in [(log, batches[0]), (copy, [])] {
            try disk.createDirectory(path, withParents: false)
            disk.write(Array("version: 0\ntopic_id: \(id)".utf8), to: "\(path)/partition.metadata")
            disk.write(first, to: "\(path)/00000000000000000000.log")
            disk.write(batches[1], to: "\(path)/00000000000000000001.log")
        }
        shard.connect(to: ShardGroup([shard]))
        _ = try start()
        let moved = try #require(shard.replicaManager.partitions[PartitionKey(id, 0)])
        #expect(moved.directory === directories[1].handle)
        #expect(moved.log.size == Int64(batches.joined().count))
    }

    /// The replacement still has the name of a future log if the crash was between the two renames.
    @Test(arguments: [false, true], [0, 1])
    func `a startup sets aside the old log of a rebuild that was interrupted in its swap`(
        isRenamed: Bool, directoryOfReplacement: Int
    ) throws {
        let (id, name) = (TopicID(UUID(high: 3, low: 4)), TopicPartition("events", 0))
        let (handle, logID) = (directories[directoryOfReplacement].handle, UUID(high: 5, low: 6))
        let paths = [
            isRenamed ? handle.path(of: name) : handle.path(ofFuture: name, logID),
            "/data/\(LogDirectoryName.deleted(name, logID))",
            "/data/\(LogDirectoryName.deleted(name, UUID(high: 7, low: 8)))",
        ]
        for path in paths {
            let log = try PartitionLog.open(
                name, topicID: id, in: path, newID: LogIdentity(logID), on: disk, now: 0)
            try VirtualReplica.append(0, to: log)
            try log.inheritHealth(of: log, isRebuilt: path == paths[0])
            try log.close()
        }
        _ = try start()
        let entries = try SetAsideStore(in: "/data", on: disk).entries()
        #expect(entries.map(\.entry.reason) == [.logReset])
        #expect(entries.allSatisfy { disk.exists("\($0.logPath)/00000000000000000000.log") })
        #expect(!disk.exists(paths[1]))
        #expect(shard.replicaManager.partitions[PartitionKey(id, 0)]?.log.logEndOffset == 1)
    }

    /// The names of the two topics differ only in the part that the names of the renamed directories omit.
    @Test(arguments: [false, true])
    func `a startup finds the full topic name of a replacement whose directory name is shortened`(
        isOldLogRenamed: Bool
    ) throws {
        let prefix = String(repeating: "t", count: 229)
        let names = ["a", "b"].map { TopicPartition(Identifier(prefix + $0), 0) }
        let (handle, ids) = (directories[0].handle, [1, 2].map { UUID(high: 3, low: $0) })
        for (name, id) in zip(names, ids) {
            let future = handle.path(ofFuture: name, id)
            let old = isOldLogRenamed ? LogDirectoryName.deleted(name, id) : name.description
            for path in [future, "/data/\(old)"] {
                let log = try PartitionLog.open(
                    name, topicID: TopicID(id), in: path, on: disk, now: 0)
                try VirtualReplica.append(0, to: log)
                try log.close()
            }
            try FutureLogName.write(name, in: future, on: disk)
        }
        shard.connect(to: ShardGroup([shard]))
        #expect(try start().errorMessage == nil)
        #expect(try LogDirectory.logs(in: "/data", on: disk).map(\.path) == names.map(handle.path))
        let logs = ids.map { shard.replicaManager.partitions[PartitionKey(TopicID($0), 0)]?.log }
        #expect(logs.map { $0?.partition } == names && logs.map { $0?.logEndOffset } == [1, 1])
    }

    @Test func `an unreadable directory keeps a shortened old log only if its topic has no log`()
        throws
    {
        let name = TopicPartition(Identifier(String(repeating: "t", count: 230)), 0)
        let ids = [1, 2].map { UUID(high: 3, low: $0) }
        let old = ids.map { "/data/\(LogDirectoryName.deleted(name, $0))" }
        for (path, id) in zip(old + ["/data/\(name)"], ids + [ids[0]]) {
            try disk.createDirectory(path, withParents: false)
            disk.write(
                Array("version: 0\ntopic_id: \(TopicID(id))".utf8), to: "\(path)/partition.metadata"
            )
        }
        let evidence = SwapEvidence(in: [try directories[0].directory.takeContents()])
        #expect(evidence.removable(old, areAllDirectoriesReadable: false, on: disk) == [old[0]])
    }

    /// Creates two logs with the same name. The second has no topic ID.
    private func makeDuplicateLogs() throws -> PartitionKey {
        let id = TopicID(UUID(high: 3, low: 4))
        for open in directories {
            try disk.createDirectory("\(open.handle.path)/events-0", withParents: false)
        }
        disk.write(
            Array("version: 0\ntopic_id: \(id)".utf8), to: "/data/events-0/partition.metadata")
        disk.write([], to: "/other/events-0/partition.metadata")
        return PartitionKey(id, 0)
    }

    /// The power failed before the log's first sync, and its directory was offline when the topic was recreated.
    @Test func `a never-synced duplicate log without a topic ID is renamed as stray`() throws {
        let key = try makeDuplicateLogs()
        #expect(try start().errorMessage == nil)
        #expect(shard.replicaManager.partitions[key]?.directory === directories[0].handle)
        let names = try disk.list("/other").filter(\.isDirectory).map(\.name)
            .filter { $0 != KafkaGuard.name }
        #expect(names.count == 1)
        #expect(names.allSatisfy { $0.hasPrefix("events-0.") && $0.hasSuffix("-stray") })
    }

    /// A log without a topic ID may belong to an earlier topic with the same name. The two topics' records must not be
    /// mixed.
    @Test(arguments: [true, false])
    func `a log without a topic ID is kept if it was synced and is marked stray otherwise`(
        wasSynced: Bool
    ) throws {
        try disk.createDirectory("/data/events-0", withParents: false)
        var options = RecordBatchBuilder.Options()
        options.partitionLeaderEpoch = 0
        var builder = RecordBatchBuilder(options)
        builder.append(timestamp: 0, key: nil, value: nil)
        disk.write(try builder.finish().array, to: "/data/events-0/00000000000000000000.log")
        if wasSynced {
            try directories[0].directory.write(.recoveryPoint, [TopicPartition("events", 0): 1])
        }
        #expect(try start().errorMessage == nil)
        #expect(shard.replicaManager.partitions.isEmpty)
        let names = try disk.list("/data").filter(\.isDirectory).map(\.name)
        #expect(names.contains("events-0") == wasSynced)
        #expect(names.contains { $0.hasSuffix("-stray") } == !wasSynced)
    }

    @Test func `startup fails if a duplicate log without a topic ID was synced`()
        throws
    {
        _ = try makeDuplicateLogs()
        try directories[1].directory.write(.recoveryPoint, [TopicPartition("events", 0): 7])
        #expect(try start().errorMessage?.contains("/other/events-0") == true)
        #expect(disk.exists("/other/events-0"))
    }

    /// Starts with two logs for one replica, then applies metadata that assigns the replica to `directory`.
    private func startWithDuplicateLogs(isr: [Int32], in directory: DirectoryID) throws
        -> Partition?
    {
        let key = try makeDuplicateLogs()
        disk.write(
            Array("version: 0\ntopic_id: \(key.topicID)".utf8),
            to: "/other/events-0/partition.metadata")
        #expect(try start().errorMessage == nil)
        #expect(
            shard.replicaManager.maintenance.offsets(.logStart).count == 2,
            "Both logs keep their checkpoint entries.")
        try shard.applyTopic(named: "events", key.topicID, isr: isr, in: directory)
        return shard.replicaManager.partitions[key]
    }

    @Test(arguments: 0...1)
    func
        `of two duplicate logs, the one in the assigned directory is loaded and the other is stray`(
            selected: Int
        )
        throws
    {
        let (chosen, other) = (directories[selected].handle, directories[1 - selected].handle)
        #expect(try startWithDuplicateLogs(isr: [1], in: chosen.id)?.directory === chosen)
        #expect(try disk.list(other.path).contains { $0.name.hasSuffix("-stray") })
        #expect(!disk.exists("\(other.path)/events-0"))
    }

    @Test(arguments: [true, false])
    func `duplicate logs with no assigned directory load only if the replica is out of sync`(
        isInSync: Bool
    ) throws {
        let partition = try startWithDuplicateLogs(isr: isInSync ? [1] : [2], in: .unassigned)
        #expect((partition == nil) == isInSync)
        #expect((disk.exists("/data/events-0") && disk.exists("/other/events-0")) == isInSync)
    }

    @Test func `a log in an unsupported format is recorded as unreadable under its topic ID`()
        throws
    {
        let id = TopicID(UUID(high: 3, low: 4))
        try disk.createDirectory("/data/orders-0", withParents: false)
        disk.write(
            Array("version: 0\ntopic_id: \(id)".utf8), to: "/data/orders-0/partition.metadata")
        // One message in format v0.
        let message: [UInt8] = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 14, 1, 2, 3, 4, 0, 0]
        disk.write(
            message + [255, 255, 255, 255, 255, 255, 255, 255],
            to: "/data/orders-0/00000000000000000000.log")
        #expect(try start().previousRun.epoch == 5)
        let key = PartitionKey(id, 0)
        #expect(shard.replicaManager.placement.unplaceable == [key])
        #expect(shard.replicaManager.placement.unreadable[key]?.name == TopicPartition("orders", 0))
        #expect(shard.replicaManager.placement.unreadable[key]?.directory === directories[0].handle)
    }
}

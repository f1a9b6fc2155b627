import Bytes
import Journaling
import LogIntegrity
import Model
import Ports
import Records
import Replication
import TestSupport
import Testing

@testable import LogDirectories
@testable import LogStorage

/// A node with the log directories `/a` and `/b`, whose process was killed. Each directory has one log with two leader
/// epochs, but the log's checkpoint has only the first epoch.
private struct KilledNode {
    static let topicID = TopicID(UUID(high: 3, low: 4))
    static let firstSegment = "00000000000000000000.log"

    let disk = MemoryFileSystem()
    var directories: [(directory: LogDirectory, id: DirectoryID)] = []

    init() throws {
        for (index, path) in ["/a", "/b"].enumerated() {
            try disk.createDirectory(path, withParents: true)
            let (directory, id) = (
                try LogDirectory(path, on: disk), DirectoryID(UUID(high: 7, low: UInt64(index)))
            )
            try directory.createGuard(salt: 1)
            try JournalFile.releaseAllGroups(in: path, salt: 1, on: disk)
            let name = TopicPartition("orders", Int32(index))
            let log = try PartitionLog.open(
                name, topicID: Self.topicID, in: directory.path(of: name), on: disk, now: 0)
            try log.setJournalDirectory(id)
            try Self.append(to: log, epoch: 0)
            try log.roll(now: 0)
            try Self.append(to: log, epoch: 0)
            try log.flush()
            try directory.write(.recoveryPoint, [name: 2])
            try directory.write(.highWatermark, [name: 2, .metadata: 50])
            try Self.append(to: log, epoch: 3)
            try log.complete(log.prepareFlush())
            directories.append((directory, id))
        }
        try disk.syncDirectory("/")
    }

    private static func append(to log: PartitionLog, epoch: LeaderEpoch) throws {
        var builder = RecordBatchBuilder(RecordBatchBuilder.Options())
        builder.append(timestamp: 0, key: nil, value: SharedBytes(utf8: "value"))
        var batch = try RecordBatchView(try builder.finish())
        _ = try log.append(&batch, epoch: epoch, now: 0)
    }

    /// Runs the hand-over, and returns a description of each directory's result.
    @discardableResult
    func handOver(
        acceptsLoss: Bool = false, hasAllDirectories: Bool = true,
        reportRemoval: @escaping (DecidedRemoval) -> Void = { _ in }
    ) -> [String] {
        var random = PRNG(seed: UInt64(disk.calls))
        var handOver = OfflineHandOver(
            of: directories, hasAllDirectories: hasAllDirectories, now: 0
        ) { random.next() }
        handOver.acceptsLoss = acceptsLoss
        handOver.reportRemoval = reportRemoval
        return handOver.run().sorted { $0.key < $1.key }.map {
            switch $0.value {
            case .alreadyReady: "unchanged"
            case .ready: "ready"
            case .guarded(let obstacles): HandOverObstacle.summary(of: obstacles)
            case .failed: "failed"
            }
        }
    }

    /// Runs the hand-over, and returns the removals that it reports.
    func reportedRemovals(acceptsLoss: Bool = false) -> [String] {
        var lines: [String] = []
        handOver(acceptsLoss: acceptsLoss) { lines.append($0.description) }
        return lines
    }

    func isGuarded(_ path: String) -> Bool { KafkaGuard(in: path, on: disk).exists }

    /// Checks the files of `/a` that Kafka reads.
    func expectCompleteFiles(sourceLocation: SourceLocation = #_sourceLocation) throws {
        let epochs = try LeaderEpochFile(in: "/a/orders-0", on: disk).read()
        #expect(epochs?.map(\.startOffset) == [0, 2], sourceLocation: sourceLocation)
        let files = Set(disk.names("/a/orders-0"))
        let required = [
            "00000000000000000003.snapshot", "00000000000000000001.index", "partition.metadata",
        ]
        #expect(files.isSuperset(of: required), sourceLocation: sourceLocation)
        let recoveryPoints = try OffsetCheckpoint(.recoveryPoint, in: "/a", on: disk).read()
        #expect(recoveryPoints == [TopicPartition("orders", 0): 3], sourceLocation: sourceLocation)
    }

    func futurePath(of partition: Int32, in directory: String) -> String {
        "\(directory)/\(LogDirectoryName.future(TopicPartition("orders", partition), UUID(high: 5, low: 6)))"
    }

    /// Leaves the state between the two renames of a swap of `orders-0`. Returns the path of the old log.
    func interruptSwap(to directory: String) throws -> String {
        let name = LogDirectoryName.deleted(TopicPartition("orders", 0), UUID(high: 5, low: 6))
        try disk.rename("/a/orders-0", to: futurePath(of: 0, in: directory))
        try disk.createDirectory("/a/\(name)", withParents: false)
        for path in ["/a", "/b"] { try disk.syncDirectory(path) }
        return "/a/\(name)"
    }
}

@Suite("The offline hand-over of log directories to Apache Kafka")
struct OfflineHandOverTests {
    @Test func `the hand-over completes the files of a killed node and leaves the crash visible`()
        throws
    {
        let node = try KilledNode()
        #expect(node.handOver() == ["ready", "ready"])
        node.disk.crash()
        try node.expectCompleteFiles()
        #expect(!node.isGuarded("/a") && !node.disk.exists("/a/\(CleanShutdownFile.name)"))
        #expect(
            try OffsetCheckpoint(.highWatermark, in: "/a", on: node.disk).metadataOffset() == 50)
    }

    @Test
    func
        `a power loss at any step leaves a guarded or ready directory, and the hand-over can be repeated`()
        throws
    {
        for steps in 0... {
            let node = try KilledNode()
            node.disk.stepsUntilCrash = steps
            let isFinished = node.handOver() == ["ready", "ready"]
            node.disk.stepsUntilCrash = .max
            node.disk.crash()
            if !node.isGuarded("/a") { try node.expectCompleteFiles() }
            try #require(
                Set(node.handOver()).isSubset(of: ["ready", "unchanged"]), "\(steps) steps")
            try node.expectCompleteFiles()
            if isFinished { break }
        }
    }

    @Test func `the hand-over writes nothing in a directory that is already ready`() throws {
        let node = try KilledNode()
        node.handOver()
        node.disk.stepsUntilCrash = 0
        #expect(node.handOver() == ["unchanged", "unchanged"])
    }

    @Test func `a failed disk does not keep the other directory from becoming ready`() throws {
        let node = try KilledNode()
        node.disk.fault = { _, path in path.hasPrefix("/b") ? .failed : nil }
        #expect(node.handOver() == ["ready", "failed"])
        try node.expectCompleteFiles()
    }

    @Test func `a missing journal keeps the guard until an operator accepts the loss`() throws {
        let node = try KilledNode()
        try node.disk.remove("/a/\(JournalFile.name)")
        #expect(node.handOver() == ["orders-0 may lack acknowledged records", "ready"])
        #expect(node.handOver() == ["orders-0 may lack acknowledged records", "unchanged"])
        #expect(node.handOver(acceptsLoss: true) == ["ready", "unchanged"])
        try node.expectCompleteFiles()
    }

    @Test func `a missing log keeps the guard`() throws {
        let node = try KilledNode()
        try node.disk.removeTree("/a/orders-0")
        #expect(node.handOver() == ["the log of orders-0 is missing", "ready"])
    }

    @Test
    func `accepting the loss of a segment fills its offsets and removes the clean shutdown marker`()
        throws
    {
        let node = try KilledNode()
        try node.disk.remove("/a/orders-0/\(KilledNode.firstSegment)")
        try node.directories[0].directory.markCleanShutdown(brokerEpoch: 5)
        #expect(node.handOver().first == "orders-0 has missing or corrupt records")
        #expect(node.disk.exists("/a/\(CleanShutdownFile.name)"))
        #expect(node.handOver(acceptsLoss: true).first == "ready")
        try node.expectCompleteFiles()
        #expect(node.disk.exists("/a/orders-0/\(KilledNode.firstSegment)"))
        #expect(!node.disk.exists("/a/\(CleanShutdownFile.name)"))
    }

    enum Loss: CaseIterable { case segment, log, sourceOfFutureLog }

    @Test(arguments: Loss.allCases)
    func
        `an accepted loss withdraws the broker's registration, even after a power loss at any step`(
            loss: Loss
        ) throws
    {
        let proofs = [CleanShutdownFile.name, LogDirectory.registrationFileName].map { "/a/\($0)" }
        for steps in 0... {
            let node = try KilledNode()
            switch loss {
            case .segment: try node.disk.remove("/a/orders-0/\(KilledNode.firstSegment)")
            case .log: try node.disk.removeTree("/a/orders-0")
            case .sourceOfFutureLog:
                try node.disk.rename("/a/orders-0", to: node.futurePath(of: 0, in: "/a"))
            }
            if loss == .segment { try node.disk.syncDirectory("/a/orders-0") }
            node.disk.write(Array("5 journal\n".utf8), to: proofs[1])
            try node.disk.sync(.file(proofs[1]))
            try node.directories[0].directory.markCleanShutdown(brokerEpoch: 5)
            node.disk.stepsUntilCrash = steps
            let isFinished = node.handOver(acceptsLoss: true).first == "ready"
            node.disk.stepsUntilCrash = .max
            node.disk.crash()
            node.handOver(acceptsLoss: true)
            try #require(!node.isGuarded("/a"), "\(steps) steps")
            try #require(proofs.filter(node.disk.exists) == [], "\(steps) steps")
            if isFinished { break }
        }
    }

    @Test func `the hand-over deletes a future log whose current log exists`() throws {
        let node = try KilledNode()
        try node.disk.createDirectory(node.futurePath(of: 1, in: "/a"), withParents: false)
        #expect(node.handOver() == ["ready", "ready"])
        #expect(!node.disk.exists(node.futurePath(of: 1, in: "/a")))
    }

    @Test(arguments: [true, false])
    func
        `accepting the loss promotes a future log without a current log only if all directories are readable`(
            hasAllDirectories: Bool
        ) throws
    {
        let node = try KilledNode()
        try node.disk.rename("/a/orders-0", to: node.futurePath(of: 0, in: "/a"))
        #expect(
            node.handOver().first?.hasSuffix("orders-0 has a future log but no current log") == true
        )
        #expect(
            node.handOver(acceptsLoss: true, hasAllDirectories: hasAllDirectories).first == "ready")
        #expect(node.disk.exists("/a/orders-0") == hasAllDirectories)
        #expect(
            try SetAsideStore(in: "/a", on: node.disk).entries().count
                == (hasAllDirectories ? 0 : 1))
    }

    @Test(arguments: ["/a", "/b"], [true, false])
    func `the hand-over completes an interrupted swap, even if a directory is unreadable`(
        destination: String, hasAllDirectories: Bool
    ) throws {
        let node = try KilledNode()
        let oldLog = try node.interruptSwap(to: destination)
        #expect(node.handOver(hasAllDirectories: hasAllDirectories) == ["ready", "ready"])
        #expect(node.disk.exists("\(destination)/orders-0") && !node.disk.exists(oldLog))
        let highWatermarks = try OffsetCheckpoint(.highWatermark, in: destination, on: node.disk)
            .read()
        #expect(highWatermarks[TopicPartition("orders", 0)] == 2)
    }

    /// The replacement is in `/a`. The hand-over of `/a` precedes the hand-over of `/b`, and the reverse order occurs
    /// for the partition 1, whose replacement is in `/b`.
    @Test(arguments: [(0, "/a"), (0, "/b"), (1, "/a")] as [(Int32, String)], [true, false])
    func `the hand-over sets aside the old log of a rebuild, and deletes the old log of a move`(
        old: (partition: Int32, directory: String), isRebuilt: Bool
    ) throws {
        let node = try KilledNode()
        let name = TopicPartition("orders", old.partition)
        let replacement = try PartitionLog.open(
            name, topicID: nil, in: node.directories[Int(old.partition)].directory.path(of: name),
            on: node.disk, now: 0)
        try replacement.inheritHealth(of: replacement, isRebuilt: isRebuilt)
        try replacement.flush()
        let oldName = LogDirectoryName.deleted(name, replacement.manifestHead.logID.uuid)
        let oldLog = "\(old.directory)/\(oldName)"
        replacement.closeWithoutSync()
        node.disk.crash()
        try node.disk.createDirectory(oldLog, withParents: false)
        node.disk.write([1], to: "\(oldLog)/\(KilledNode.firstSegment)")
        #expect(node.reportedRemovals().count == (isRebuilt ? 1 : 0))
        #expect(!node.isGuarded("/a") && !node.isGuarded("/b") && !node.disk.exists(oldLog))
        let entries = try SetAsideStore(in: old.directory, on: node.disk).entries()
        #expect(entries.map(\.entry.reason) == (isRebuilt ? [.logReset] : []))
        for stored in entries {
            #expect(stored.entry.topicID == KilledNode.topicID)
            #expect(node.disk.contents("\(stored.logPath)/\(KilledNode.firstSegment)") == [1])
        }
    }

    @Test func `the hand-over reports the removal of a torn write and of a log without a topic ID`()
        throws
    {
        let node = try KilledNode()
        let segment = "/a/orders-0/00000000000000000001.log"
        let bytes = try #require(node.disk.contents(segment))
        node.disk.write(bytes + bytes.prefix(5), to: segment)
        try node.disk.createDirectory("/b/new-0", withParents: false)
        node.disk.write([], to: "/b/new-0/partition.metadata")
        #expect(
            node.reportedRemovals() == [
                "orders-0: deleting data at unknown offsets (recovery has found a torn write).",
                "new-0: setting aside data at unknown offsets (the log has no topic ID).",
            ])
    }

    @Test func `the hand-over reports the removal of a corrupt batch whose loss is accepted`()
        throws
    {
        let node = try KilledNode()
        let segment = "/a/orders-0/00000000000000000001.log"
        var bytes = try #require(node.disk.contents(segment))
        bytes[bytes.count / 2 - 3] ^= 0xFF
        node.disk.write(bytes, to: segment)
        try node.disk.remove("/a/orders-0/\(KilledNode.firstSegment)")
        #expect(
            node.reportedRemovals(acceptsLoss: true) == [
                "orders-0: setting aside offsets 1 to 1 (an operator has accepted the loss)."
            ])
    }

    @Test func `the hand-over keeps the old log if it cannot complete the swap`() throws {
        let node = try KilledNode()
        let oldLog = try node.interruptSwap(to: "/b")
        node.disk.fault = { _, path in path.hasPrefix("/b/orders-0") ? .failed : nil }
        #expect(node.handOver() == ["ready", "failed"])
        #expect(node.disk.exists(oldLog))
    }

    @Test
    func `the hand-over removes an incomplete replacement, even if a directory is unreadable`()
        throws
    {
        let node = try KilledNode()
        let name = LogDirectoryName.deleted(TopicPartition("orders", 0), UUID(high: 5, low: 6))
        try node.disk.createDirectory("/a/\(name)", withParents: false)
        node.disk.write([], to: "/a/\(name)/partition.metadata")
        #expect(node.handOver(hasAllDirectories: false) == ["ready", "ready"])
        #expect(!node.disk.exists("/a/\(name)"))
    }

    @Test(arguments: [true, false])
    func
        `the hand-over removes a deleted log without a current log only if all directories are readable`(
            hasAllDirectories: Bool
        ) throws
    {
        let node = try KilledNode()
        let path = "/a/\(LogDirectoryName.deleted(TopicPartition("old", 0), UUID(high: 5, low: 6)))"
        try node.disk.createDirectory(path, withParents: false)
        #expect(node.handOver(hasAllDirectories: hasAllDirectories) == ["ready", "ready"])
        #expect(node.disk.exists(path) == !hasAllDirectories)
    }

    @Test func `a log with a torn topic ID that was never synced is set aside`() throws {
        let node = try KilledNode()
        try node.disk.createDirectory("/a/new-0", withParents: false)
        node.disk.write([], to: "/a/new-0/partition.metadata")
        #expect(node.handOver() == ["ready", "ready"])
        let entries = try SetAsideStore(in: "/a", on: node.disk).entries()
        #expect(entries.map(\.entry.partition) == [TopicPartition("new", 0)])
    }

    @Test(arguments: [JournalFile.name, "orders-0/\(ManifestFile.name)"])
    func `a file with an unknown format version stops the hand-over and stays unchanged`(
        name: String
    ) throws {
        let (node, path) = (try KilledNode(), "/a/\(name)")
        func contents() throws -> SharedBytes {
            try node.disk.open(path, .read).read(at: 0, count: 1 << 20)
        }
        let block = try #require(ProtectedBlock.decode(try contents()))
        let payload = SharedBytes(joining: [[9], block.payload.suffix(from: 1)])
        let written = ProtectedBlock.encode(payload, sequence: block.sequence)
        node.disk.write(written.array, to: path)
        #expect(node.handOver().first != "ready")
        #expect(node.isGuarded("/a"))
        #expect(try contents() == written)
    }

    @Test(arguments: [
        (CleanShutdownFile.name, "", true), (LogDirectory.registrationFileName, "7\n", true),
        (LogDirectory.registrationFileName, "7 journal\n", false),
        (LogDirectory.registrationFileName, "stopping\n", false), ("other", "", false),
    ])
    func
        `a missing journal is replaced only if the unguarded directory proves that it had no entries`(
            file: String, text: String, isReplaced: Bool
        ) throws
    {
        let node = try KilledNode()
        try KafkaGuard(in: "/a", on: node.disk).remove()
        try node.disk.remove("/a/\(JournalFile.name)")
        node.disk.write(Array(text.utf8), to: "/a/\(file)")
        try node.directories[0].directory.createGuard(salt: 1)
        #expect(
            try JournalRecovery(of: "/a", among: ["/a"], on: node.disk).isReplayed == isReplaced)
    }
}

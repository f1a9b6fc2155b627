import Broker
import Bytes
import InternalRecords
import InvariantChecking
import Metadata
import Model
import Ports
import Records
import SimulatedIO
import Simulation
import TestSupport

/// A test fixture with a checker and three fake nodes. The test supplies their disk contents and reported states.
final class CheckerFixture {
    let time = VirtualTime(seed: 1)
    let checker: InvariantChecker
    let disks: [SimulatedDisk]
    let directoryIDs = (1...3).map { DirectoryID(UUID(high: 7, low: UInt64($0))) }
    let topicID = TopicID(UUID(high: 1, low: 2))
    private let systems: [SimulatedFileSystem]
    private var sizes: [String: Int64] = [:]

    init() throws {
        let time = time
        checker = InvariantChecker(Timeline(time))
        let disks = (1...3).map { SimulatedDisk(time: time, seed: UInt64($0)) }
        self.disks = disks
        systems = disks.enumerated().map { index, disk in
            SimulatedFileSystem(disk, SimulatedProcess(host: "10.0.0.\(index + 1)", time: time))
        }
        for (index, system) in systems.enumerated() {
            for name in ["orders-0", "__cluster_metadata-0"] {
                try system.createDirectory("/data/\(name)", withParents: true)
            }
            for path in ["/", "/data"] { try system.syncDirectory(path) }
            checker.register(BrokerID(Int32(index + 1)), disks[index], directoryIDs[index])
        }
    }

    var violated: [Invariant] { checker.violations.map(\.rule) }

    /// Replaces a node's disk with an empty one that has a new directory id.
    func replaceDisk(of node: Int) {
        let former = disks[node - 1].wipe()
        checker.diskReplaced(
            BrokerID(Int32(node)), former, for: disks[node - 1],
            DirectoryID(UUID(high: 9, low: UInt64(node))))
        for name in ["orders-0", "__cluster_metadata-0"] {
            do {
                try systems[node - 1].createDirectory("/data/\(name)", withParents: true)
            } catch {
                preconditionFailure("cannot create a directory on an empty disk: \(error)")
            }
        }
        for key in sizes.keys where key.hasPrefix("\(node) ") { sizes[key] = nil }
    }

    /// The path of a segment.
    func segment(_ base: Int64, of name: String = "orders-0") -> String {
        let digits = String(base)
        return "/data/\(name)/\(String(repeating: "0", count: 20 - digits.count))\(digits).log"
    }

    /// Appends a one-record batch with the given offset and epoch to a node's segment with base offset `base`.
    ///
    /// - Parameter suffix: Text appended to the segment's file name, such as `.swap`.
    func write(
        _ node: Int, _ offset: Int64, epoch: Int32 = 0, value: String = "v",
        key: String? = nil, to name: String = "orders-0", base: Int64 = 0, as suffix: String = "",
        synced: Bool = true
    ) throws {
        var options = RecordBatchBuilder.Options()
        options.baseOffset = Offset(offset)
        options.partitionLeaderEpoch = LeaderEpoch(epoch)
        var builder = RecordBatchBuilder(options)
        // The checker replays committed metadata, so metadata batches need a valid record.
        let isMetadata = name != "orders-0" && value == "v"
        let content =
            isMetadata ? try MetadataRecord.noOp(NoOpRecord()).framed() : SharedBytes(utf8: value)
        builder.append(
            timestamp: Timestamp(0), key: key.map { SharedBytes(utf8: $0) }, value: content)
        let bytes = try builder.finish()
        let path = segment(base, of: name) + suffix
        let file = try systems[node - 1].open(path, .create)
        try systems[node - 1].syncDirectory("/data/\(name)")
        let key = "\(node) \(path)"
        try file.write([bytes], at: sizes[key] ?? 0)
        sizes[key, default: 0] += Int64(bytes.count)
        if synced { try file.sync() }
    }

    /// Writes a node's recovery point checkpoint for the test partition.
    func writeRecoveryPoint(_ node: Int, _ offset: Int64) throws {
        let system = systems[node - 1]
        let file = try system.open("/data/recovery-point-offset-checkpoint", .replace)
        try file.write([SharedBytes(utf8: "0\n1\norders 0 \(offset)\n")], at: 0)
        try file.sync()
        try system.syncDirectory("/data")
    }

    /// Atomically replaces a node's `quorum-state` file. If `synced` is false, the file's fsync is skipped.
    func writeElection(_ node: Int, term: Int32, voted: Int32 = -1, synced: Bool = true) throws {
        let directory = "/data/__cluster_metadata-0"
        let text =
            "{\"leaderId\":-1,\"leaderEpoch\":\(term),\"votedId\":\(voted),\"data_version\":1}"
        let system = systems[node - 1]
        let file = try system.open("\(directory)/quorum-state.tmp", .replace)
        try file.write([SharedBytes(utf8: text)], at: 0)
        if synced { try file.sync() }
        try system.rename("\(directory)/quorum-state.tmp", to: "\(directory)/quorum-state")
        try system.syncDirectory(directory)
        observeQuorum(Int32(node), leads: false, term: term, highWatermark: nil)
    }

    /// Shows the checker a metadata image in which the controller has committed the given partition state.
    func commit(
        isr: [Int32], elr: [Int32] = [], adding: [Int32] = [], leader: Int32? = 1, epoch: Int32 = 0,
        partitionEpoch: Int32 = 0, at offset: Int64 = 1
    ) {
        checker.observe(
            image(isr, elr, leader, epoch, partitionEpoch, offset, adding: adding), of: 1)
    }

    /// Shows the checker a metadata image in which the controller has elected `leader` uncleanly.
    func commitUncleanElection(
        of leader: Int32, epoch: Int32, partitionEpoch: Int32, at offset: Int64
    ) {
        checker.observe(
            image([leader], [], leader, epoch, partitionEpoch, offset, isRecovering: true), of: 1)
    }

    func image(
        _ isr: [Int32], _ elr: [Int32], _ leader: Int32?, _ epoch: Int32, _ partitionEpoch: Int32,
        _ offset: Int64, adding: [Int32] = [], isRecovering: Bool = false
    ) -> MetadataImage {
        var topic = TopicRecord()
        topic.name = "orders"
        topic.topicID = topicID.uuid
        var partition = PartitionRecord()
        partition.topicID = topicID.uuid
        partition.partitionID = 0
        partition.replicas = [1, 2, 3]
        partition.directories = directoryIDs.map(\.uuid)
        partition.isr = isr
        partition.eligibleLeaderReplicas = elr
        partition.addingReplicas = adding
        partition.leader = leader ?? -1
        partition.leaderEpoch = epoch
        partition.leaderRecoveryState = isRecovering ? 1 : 0
        partition.partitionEpoch = partitionEpoch
        var image = MetadataImage()
        do {
            try image.apply(.topic(topic))
            try image.apply(.partition(partition))
        } catch {
            preconditionFailure("cannot apply the metadata records: \(error)")
        }
        image.advance(
            to: MetadataPosition(
                lastOffset: Offset(offset), term: Term(1), timestamp: Timestamp(0)))
        return image
    }

    func observeReplica(
        _ node: Int32, incarnation: Int = 1, leads: Bool = true, epoch: Int32 = 0,
        partitionEpoch: Int32 = 0, isr: [Int32] = [1, 2], end: Int64, highWatermark: Int64,
        isCompacted: Bool = false, newestEpochStart: Int64? = nil, start: Int64 = 0,
        cleanedUpTo: Int64 = 0, in directory: String = "/data"
    ) {
        checker.observe(
            LocalReplicaStatus(
                key: PartitionKey(topicID, 0), partition: TopicPartition("orders", 0),
                isLeader: leads, leaderEpoch: LeaderEpoch(epoch),
                partitionEpoch: PartitionEpoch(partitionEpoch),
                inSyncReplicas: leads ? isr.map { BrokerID($0) } : [], logEndOffset: Offset(end),
                highWatermark: Offset(highWatermark), isCompacted: isCompacted,
                directory: directory,
                newestEpochStart: newestEpochStart.map { Offset($0) },
                logStartOffset: Offset(start), cleanedUpTo: Offset(cleanedUpTo)),
            of: .init(node: BrokerID(node), number: incarnation))
    }

    func observeQuorum(
        _ node: Int32, incarnation: Int = 1, leads: Bool = true, term: Int32 = 1,
        highWatermark: Int64?,
        votersOffset: Int64 = -1, logEnd: Int64 = .max
    ) {
        let voters = directoryIDs.enumerated().map {
            ReplicaKey(BrokerID(Int32($0 + 1)), $1)
        }
        checker.observe(
            NodeQuorumStatus(
                term: Term(term), isLeader: leads, highWatermark: highWatermark.map { Offset($0) },
                votersOffset: Offset(votersOffset), logEnd: Offset(logEnd)),
            of: .init(node: BrokerID(node), number: incarnation)
        ) { voters }
    }
}

public import Bytes
internal import Model

/// A version of the protocol between the workers of a group. It corresponds to Kafka's `ConnectProtocolCompatibility`.
public enum GroupProtocol: String, CaseIterable, Sendable {
    /// Every worker stops all its connectors and tasks before each rebalance.
    case eager
    /// Workers stop only the connectors and tasks that must move (KIP-415).
    case compatible
    /// Like `compatible`, but Kafka's workers also verify the signatures of internal requests (KIP-507).
    case sessioned

    /// This protocol followed by all older protocols. The group uses the first protocol that all members offer.
    public var withFallbacks: [GroupProtocol] {
        Self.allCases.filter { $0.version <= version }.reversed()
    }

    /// The name in JoinGroup and SyncGroup requests. The raw value is the name in the setting `connect.protocol`.
    public var wireName: String { self == .eager ? "default" : rawValue }

    /// The version number with which the protocol's messages start.
    fileprivate var version: Int16 {
        switch self {
        case .eager: 0
        case .compatible: 1
        case .sessioned: 2
        }
    }
}

/// The assignment that the leader sends to one worker (KIP-415). It corresponds to Kafka's `ExtendedAssignment`.
public struct WorkerAssignment: Hashable, Sendable {
    /// True if a member has read more of the config topic than the leader has. All workers must then rejoin.
    public var hasConfigMismatch = false
    /// The leader's member ID.
    public var leader: String
    public var leaderURL: String
    /// The offset up to which a worker must have read the config topic before it starts a connector or task.
    public var configOffset: Int64
    /// The connectors and tasks that are added to the worker's assignment. With the `eager` protocol, they replace the
    /// previous assignment.
    public var added: [Job] = []
    public var revoked: [Job] = []
    /// The delay after which the worker must rejoin, so that the leader can reassign the connectors and tasks of a lost
    /// worker. Zero means that no rejoin is scheduled.
    public var delay = Duration.zero

    public init(leader: String, leaderURL: String, configOffset: Int64) {
        (self.leader, self.leaderURL, self.configOffset) = (leader, leaderURL, configOffset)
    }

    /// Encodes the assignment. The protocol `eager` has no fields for `revoked` and `delay`.
    public func bytes(for groupProtocol: GroupProtocol) -> SharedBytes {
        var writer = ByteWriter()
        writer.int16(groupProtocol.version)
        writer.int16(hasConfigMismatch ? 1 : 0)
        writer.writeShortString(leader)
        writer.writeShortString(leaderURL)
        writer.int64(configOffset)
        writer.writeConnectorsAndTasks(added)
        guard groupProtocol != .eager else { return writer.finish() }
        writer.writeConnectorsAndTasks(revoked)
        writer.int32(Int32(clamping: delay.inMilliseconds))
        return writer.finish()
    }

    public init(_ bytes: SharedBytes) throws(DecodeError) {
        var reader = ByteReader(bytes)
        let version = try reader.int16()
        hasConfigMismatch = try reader.int16() != 0
        leader = try reader.readShortString()
        leaderURL = try reader.readShortString()
        configOffset = try reader.int64()
        added = try reader.readConnectorsAndTasks()
        guard version != GroupProtocol.eager.version else { return }
        revoked = try reader.readConnectorsAndTasks()
        delay = .milliseconds(max(0, try reader.int32()))
    }
}

/// The metadata with which a worker joins its group. It corresponds to Kafka's `ExtendedWorkerState`.
public struct WorkerMetadata: Hashable, Sendable {
    public var url: String
    public var configOffset: Int64
    /// The connectors and tasks that are currently assigned to the worker.
    public var jobs: [Job]

    public init(url: String, configOffset: Int64, jobs: [Job]) {
        (self.url, self.configOffset, self.jobs) = (url, configOffset, jobs)
    }

    /// Encodes the metadata. The protocol `eager` has no field for `jobs`.
    public func bytes(for groupProtocol: GroupProtocol) -> SharedBytes {
        var writer = ByteWriter()
        writer.int16(groupProtocol.version)
        writer.writeShortString(url)
        writer.int64(configOffset)
        guard groupProtocol != .eager else { return writer.finish() }
        var current = WorkerAssignment(leader: "", leaderURL: "", configOffset: configOffset)
        current.added = jobs
        let allocation = current.bytes(for: groupProtocol)
        writer.int32(Int32(allocation.count))
        writer.bytes(allocation)
        return writer.finish()
    }

    public init(_ bytes: SharedBytes) throws(DecodeError) {
        var reader = ByteReader(bytes)
        let version = try reader.int16()
        url = try reader.readShortString()
        configOffset = try reader.int64()
        let size = version == GroupProtocol.eager.version ? 0 : try reader.int32()
        jobs = size <= 0 ? [] : try WorkerAssignment(try reader.bytes(Int(size))).added
    }
}

extension ByteWriter {
    fileprivate mutating func writeShortString(_ text: String) {
        let bytes = Array(text.utf8.prefix(Int(Int16.max)))
        int16(Int16(bytes.count))
        self.bytes(bytes)
    }

    /// Writes each connector's name followed by its task numbers. The number -1 stands for the connector itself.
    fileprivate mutating func writeConnectorsAndTasks(_ jobs: [Job]) {
        let groups = Dictionary(grouping: jobs, by: \.connector).sorted { $0.key < $1.key }
        int32(Int32(groups.count))
        for (connector, jobs) in groups {
            writeShortString(connector)
            int32(Int32(jobs.count))
            for job in jobs { int32(Int32(job.task ?? -1)) }
        }
    }
}

extension ByteReader {
    fileprivate mutating func readShortString() throws(DecodeError) -> String {
        try string(max(0, Int(try int16())))
    }

    fileprivate mutating func readConnectorsAndTasks() throws(DecodeError) -> [Job] {
        var jobs: [Job] = []
        for _ in 0..<max(0, try int32()) {
            let connector = try readShortString()
            for _ in 0..<max(0, try int32()) {
                let task = Int(try int32())
                jobs.append(Job(connector, task: task < 0 ? nil : task))
            }
        }
        return jobs
    }
}

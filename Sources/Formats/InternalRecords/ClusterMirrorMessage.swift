public import Model

/// The phase of a mirrored topic, which the tool calls its state. The names follow KIP-1279.
///
///     logAlignment ─► logTruncation ─► mirroring ◄─► paused
///                                          │  ▲
///                                          ▼  │
///                                       switching ─► stopping ─► stopped
///
/// A new topic starts in `mirroring`, and an existing topic starts in `logAlignment`. A topic that is being aligned or
/// copied can enter `failed`, and leaves that phase when it is resumed. A failed topic can also be paused. Every phase
/// before `stopping` can change to `stopping`.
public enum MirrorPhase: Int8, CaseIterable, Sendable {
    /// The leaders search for the end of the records that they share with the source. No record is removed yet.
    case logAlignment = 1
    /// The replicas set aside the records after the shared records.
    case logTruncation = 2
    case mirroring = 3
    case paused = 4
    /// The source topic is made read-only, and its last records are copied.
    case switching = 5
    /// The replicas end their logs at the cut, and the group coordinators write the cut's group offsets.
    case stopping = 6
    /// The topic is an ordinary, writable topic.
    case stopped = 7
    /// The copy cannot continue without the operator's decision.
    case failed = 8

    public var name: String {
        switch self {
        case .logAlignment: "LOG_ALIGNMENT"
        case .logTruncation: "LOG_TRUNCATION"
        case .mirroring: "MIRRORING"
        case .paused: "PAUSED"
        case .switching: "SWITCHING"
        case .stopping: "STOPPING"
        case .stopped: "STOPPED"
        case .failed: "FAILED"
        }
    }

    /// True if the leaders copy records from the source.
    public var isCopying: Bool { self == .mirroring || self == .switching }

    /// True if the failover has begun or is complete. The topic then no longer depends on the source.
    public var isDetached: Bool { self == .stopping || self == .stopped }
}

/// The operation that a `ClusterMirrorCommand` requests.
public enum ClusterMirrorAction: Int8, Sendable {
    case describe = 0
    case create = 1
    case alter = 2
    case delete = 3
    case start = 4
    case pause = 5
    case resume = 6
    case stop = 7
    case switchOver = 8
    /// Checks after a switch that the source's logs still end where the destination's logs have failed over.
    case verifySwitch = 9
}

/// The operator's choice of the offsets at which a failover ends the topics that have transactions (decision 0501).
public enum FailoverChoice: Int8, Sendable {
    /// The failover is exact if it sets aside at most a few seconds of copied records, and is rejected otherwise.
    case automatic = 0
    /// The logs end at their cuts, so every transaction is complete or absent.
    case exact = 1
    /// The logs keep all copied records, and the open transactions are aborted. Transactions can be partial.
    case keepCopied = 2
}

/// A message about cluster mirrors (decision 0380).
public protocol ClusterMirrorMessage: ExtensionMessage {}

extension ClusterMirrorMessage {
    public static var tag: UInt32 { 0x4da0 }
}

extension ClusterMirrorDefinition: ClusterMirrorMessage {}
extension MirroredGroupOffsets: ClusterMirrorMessage {}
extension MirroredAcls: ClusterMirrorMessage {}
extension ClusterMirrorChange: ClusterMirrorMessage {}
extension ClusterMirrorChangeResult: ClusterMirrorMessage {}
extension ClusterMirrorCommand: ClusterMirrorMessage {}
extension ClusterMirrorResult: ClusterMirrorMessage {}

/// A query travels in the same request type as a command, so the query and its response need another tag.
extension ClusterMirrorQuery: ExtensionMessage {
    public static var tag: UInt32 { 0x4da1 }
}

extension ClusterMirrorReport: ExtensionMessage {
    public static var tag: UInt32 { ClusterMirrorQuery.tag }
}

/// The topic configs with which a switch makes a source topic read-only. A transaction marker has 78 bytes and is never
/// compressed, so open transactions can still end. Every compressed data batch has more than 79 bytes.
///
/// The raw value is `max.message.bytes`, from which the source can see whether the switch has completed.
public enum SwitchFence: String, Sendable {
    /// The switch is in progress or was interrupted, so it is possible that no cluster accepts writes.
    case pending = "78"
    /// The destination has taken over the topic.
    case completed = "79"

    /// The names of the configs, in ascending order.
    public static let configNames = pending.configs.keys.sorted()

    /// Returns nil unless a topic is fenced.
    ///
    /// - Parameter config: Returns the value of one of the topic's configs.
    public init?(config: (_ name: String) -> String?) {
        guard let fence = config("max.message.bytes").flatMap(Self.init(rawValue:)),
            fence.configs.allSatisfy({ config($0.key) == $0.value })
        else { return nil }
        self = fence
    }

    public var configs: [String: String] {
        ["compression.type": "gzip", "max.message.bytes": rawValue]
    }
}

extension MirroredTopicState: ClusterMirrorMessage {
    /// The phase of the topic. An unknown code counts as `failed`, which keeps the topic read-only.
    public var phase: MirrorPhase {
        get { MirrorPhase(rawValue: phaseCode) ?? .failed }
        set { phaseCode = newValue.rawValue }
    }

    /// True if all offsets are in the range that a log can have.
    public var isWellFormed: Bool {
        let offsets = 0...PartitionCut.unlimited
        return MirrorPhase(rawValue: phaseCode) != nil && !partitions.isEmpty
            && partitions.allSatisfy { cut in
                [cut.logStartOffset, cut.endOffset, cut.stableOffset, cut.sharedEndOffset]
                    .allSatisfy(offsets.contains)
                    && max(cut.logStartOffset, cut.stableOffset) <= cut.endOffset
            }
    }
}

extension MirroredTopicState.PartitionCut {
    /// The value of `endOffset` and `stableOffset` for a log from which a failover removes no record.
    public static let unlimited: Int64 = 1 << 62

    /// True if a failback has not found the shared records yet, so that the log still has only its own records.
    public var keepsOwnRecords: Bool { endOffset == Self.unlimited }
}

extension ClusterMirrorChange.Acl {
    /// This ACL as an `AclBinding`, or nil if this version of Martlet does not know its resource type, pattern type,
    /// operation or permission type.
    public var binding: AclBinding? {
        AclBinding(
            kind: resourceType, name: resourceName, pattern: patternType, principal: principal,
            host: host, operation: operation, permission: permissionType)
    }

    /// A description with the numeric codes, for an ACL that has no `binding`.
    public var codes: String {
        "the ACL of \(principal) on \(resourceName) (pattern type \(patternType), operation "
            + "\(operation), permission \(permissionType))"
    }
}

extension ClusterMirrorResult {
    /// Creates the result of a rejected command.
    public init(_ error: ErrorCode, _ message: String) {
        self.init(code: error.rawValue, message: message)
    }
}

extension ClusterMirrorResult.Topic {
    public var phase: MirrorPhase { MirrorPhase(rawValue: phaseCode) ?? .failed }
}

extension ClusterMirrorResult.Partition {
    /// The number of offsets that the destination lacks, or nil if the end of one of the logs is unknown.
    public var lag: Int64? {
        sourceOffset < 0 || destinationOffset < 0 ? nil : max(0, sourceOffset - destinationOffset)
    }
}

public import Model

/// The phase of a mirrored topic, which `martlet cluster-mirrors` shows as the topic's state. The names follow
/// KIP-1279.
///
///     logAlignment ─► logTruncation ─► mirroring ◄─► paused
///                                          │  ▲
///                                          ▼  │
///                                       switching ─► stopping ─► stopped
///
/// A topic starts in `logAlignment` if it already exists in the destination cluster. A topic that the mirror creates
/// starts in `mirroring`.
///
/// The diagram omits some transitions, for example:
///
/// - An error while the mirror compares or copies the logs moves the topic to `failed`. An operator can then resume the
///   topic.
/// - A paused topic can change directly to `switching`.
/// - Every phase before `stopping` can change directly to `stopping`.
public enum MirrorPhase: Int8, CaseIterable, Sendable {
    /// The destination's leaders search for the offset at which their logs diverge from the source cluster's logs. No
    /// record is removed yet.
    case logAlignment = 1
    /// The destination's replicas truncate their logs at the offset at which the logs diverge from the source cluster's
    /// logs. The replicas set the removed records aside.
    case logTruncation = 2
    case mirroring = 3
    case paused = 4
    /// A switch from the source cluster to the destination cluster is in progress. The mirror makes the source topic
    /// read-only, and copies the remaining records.
    case switching = 5
    /// The failover is in progress. The destination's replicas truncate their logs to the cut. The group coordinators
    /// commit the cut's group offsets.
    case stopping = 6
    /// The failover is complete, and the topic is an ordinary, writable topic.
    case stopped = 7
    /// Mirroring has stopped because of an error, and continues only after an operator intervenes.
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

    /// True if, in this phase, the partition leaders of the destination cluster copy records from the source cluster.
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
    /// Verifies, after a switch to the destination cluster, that the source's logs have not grown or shrunk since the
    /// destination took over.
    case verifySwitch = 9
}

/// The operator's choice of how a failover handles transactions that were only partly mirrored. The choice determines
/// how far the failover truncates the mirrored logs (decision 0501).
public enum FailoverChoice: Int8, Sendable {
    /// The logs are truncated to the cut, as with `exact`. However, the failover is rejected if the truncation would
    /// remove more than a few seconds' worth of mirrored records.
    case automatic = 0
    /// The logs are truncated to the cut, so every transaction is either complete or absent.
    case exact = 1
    /// The failover keeps all mirrored records, and aborts the open transactions. The destination cluster may then have
    /// only a part of a transaction.
    case keepCopied = 2
}

extension ClusterMirrorDefinition: ExtensionMessage {}
extension MirroredGroupOffsets: ExtensionMessage {}
extension MirroredAcls: ExtensionMessage {}

/// The topic configs that make a source topic read-only during a switch to the destination cluster.
///
/// The configs force compression, and set `max.message.bytes` to 78 or 79. Every compressed data batch is larger than
/// 79 bytes, so producers cannot write. A transaction marker has 78 bytes and is never compressed, so open transactions
/// can still end.
///
/// Both limits have the same effect on clients. The mirror uses the limit to store the failover's progress in the
/// source cluster: 78 means pending, and 79 means completed. The raw value of each case is its limit.
public enum SwitchFence: String, Sendable {
    /// The switch to the destination cluster is in progress or was interrupted. The topic may be read-only in both
    /// clusters.
    case pending = "78"
    /// The switch has completed, and the destination cluster has taken over the topic.
    case completed = "79"

    /// The names of the topic configs that make a source topic read-only during a switch, in ascending order.
    public static let configNames = pending.configs.keys.sorted()

    /// Determines from a topic's configs whether a switch has made the topic read-only, and whether that switch has
    /// completed. Returns nil if no switch has made the topic read-only.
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

extension MirroredTopicState: ExtensionMessage {
    /// The mirroring phase of the topic. If this version of Martlet does not know `phaseCode`, the phase is `failed`,
    /// which keeps the topic read-only.
    public var phase: MirrorPhase {
        get { MirrorPhase(rawValue: phaseCode) ?? .failed }
        set { phaseCode = newValue.rawValue }
    }

    /// True if all of these conditions hold:
    ///
    /// - `phaseCode` is a known `MirrorPhase`.
    /// - The topic has at least one partition.
    /// - Each partition's offsets are between 0 and `PartitionCut.unlimited`.
    /// - In each partition, `logStartOffset` and `stableOffset` are at most `endOffset`.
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
    /// The special value of `endOffset` and `stableOffset` that means "no limit". A failover does not truncate a log
    /// whose offsets have this value.
    public static let unlimited: Int64 = 1 << 62

    /// True while the mirror must leave this partition's local log unchanged, at the start of a failback.
    ///
    /// A failback follows a failover: this cluster was the topic's source, and now mirrors the topic from the other
    /// cluster. The mirror must first find the offset at which the two clusters' logs diverge. Until then, the mirror
    /// neither truncates the local log nor appends to it.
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

    /// A description of this ACL with numeric codes, for messages about an ACL that cannot be converted to an
    /// `AclBinding`.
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
    /// The number of offsets by which the destination partition is behind the source partition, or nil if either log
    /// end offset is unknown. The value is also nil while `problem` prevents mirroring, because the known end offset of
    /// the source is then outdated.
    public var lag: Int64? {
        guard sourceOffset >= 0, destinationOffset >= 0, problem.isEmpty else { return nil }
        return max(0, sourceOffset - destinationOffset)
    }
}

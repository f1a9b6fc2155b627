package import InternalRecords
package import Model

/// The state machine that determines which of two clusters owns a mirrored topic. It also determines whether a command
/// is allowed to change the direction of the mirroring (decision 0502).
///
/// Neither cluster stores this state. The state is derived from the mirror states and the log end offsets of both
/// clusters.
///
///     unrelated ──start──► mirroring ──stop, switch──► failedOver ──the former source takes a write──► diverged
///                              ▲                           │                                              │
///                              └────────── start, in either direction ────────────────────────────────────┘
///
/// `--start`, `--stop` and `--switch` are operator commands. After a failover, the operator can run `--start` on either
/// cluster:
///
/// - On the former source cluster, `--start` reverses the direction of the mirror (a *failback*).
/// - On the former destination cluster, `--start` *resumes* the mirror, for example after a failover test.
///
/// The cluster on which `--start` runs becomes the destination. It sets aside the records that it has written since the
/// failover.
package enum TopicOwnership: Equatable {
    /// The topics of the two clusters have no records in common.
    case unrelated
    /// The cluster `source` owns the topic, and the other cluster has a read-only copy.
    case mirroring(source: Site)
    /// The topic has failed over, and the cluster that took it over has all records of the former source cluster.
    case failedOver(Failover)
    /// The topic has failed over, but the cluster that took it over lacks the newest records of the former source
    /// cluster.
    case diverged(Failover)

    package enum Site: Sendable {
        /// The cluster that executes the command.
        case local
        case remote
    }

    /// The state of the topic in one of the two clusters.
    package struct TopicState {
        let clusterID: String
        let topicID: UUID
        let mirrorState: MirroredTopicState?
        let logEnds: [Int64]
        /// True if a switch has set the configs that make the topic read-only.
        let isFenced: Bool

        package init(
            clusterID: String, topicID: UUID, mirrorState: MirroredTopicState?, logEnds: [Int64],
            isFenced: Bool = false
        ) {
            (self.clusterID, self.topicID, self.mirrorState) = (clusterID, topicID, mirrorState)
            (self.logEnds, self.isFenced) = (logEnds, isFenced)
        }

        /// Returns this topic's mirror state if the topic is mirrored from `other`, or was mirrored from `other` in the
        /// past. Otherwise returns nil.
        fileprivate func state(asCopyOf other: TopicState) -> MirroredTopicState? {
            guard let state = mirrorState, state.isWellFormed, state.sourceTopicID == other.topicID,
                state.sourceClusterID == other.clusterID
            else { return nil }
            return state
        }
    }

    /// The latest failover of the topic between the two clusters.
    package struct Failover: Equatable {
        /// The cluster in which the failover has made the topic writable.
        package let promoted: Site
        /// The topic's mirror state in the cluster that has taken over the topic (`promoted`).
        let state: MirroredTopicState
        /// The number of records that only the local cluster has in this topic. The number is computed from offset
        /// ranges.
        package let localWrites: Int64
        /// The number of records in this topic that the remote cluster has and the local cluster lacks. The number is
        /// computed from offset ranges. The local cluster is the cluster that executes the mirror command.
        package let remoteWrites: Int64
        /// True if the former source is still read-only because of a switch.
        let isSourceFenced: Bool

        /// Returns the end offset of the records that both clusters have in one partition.
        func sharedEnd(ofPartition index: Int) -> Int64 { state.sharedRange(of: index).end }
    }

    /// The decision whether and how this cluster can start to mirror a topic that already exists in both clusters.
    package enum StartDecision: Equatable {
        /// The local topic is already a copy of the remote topic.
        case keep
        /// The local topic and the remote topic have no records in common, so the mirror can start only if the local
        /// topic is empty.
        case adoptIfEmpty
        /// The mirror can start after it has truncated the local topic to the records that both clusters share.
        case align(Failover)
        /// The mirror can start only with the operator's consent. The local topic has records that the other cluster
        /// lacks, and starting the mirror sets these records aside.
        case requireConsent(Failover)
        /// The command is rejected, because the other cluster already mirrors the topic from this cluster. Mirroring in
        /// both directions would form a cycle.
        case rejectCycle
        /// The command to start the mirror is rejected, because the topic is read-only in the other cluster. Mirroring
        /// would make the local topic read-only too, so neither cluster would accept writes.
        case rejectFencedSource
    }

    package init(local: TopicState, remote: TopicState) {
        let (own, other) = (local.state(asCopyOf: remote), remote.state(asCopyOf: local))
        if let own, own.phase != .stopped {
            self = .mirroring(source: .remote)
        } else if let other, other.phase != .stopped {
            self = .mirroring(source: .local)
        } else if let other, other.failoverEpoch > local.mirrorState?.failoverEpoch ?? -1 {
            self.init(other, promoted: .remote, local: local, remote: remote)
        } else if let own {
            self.init(own, promoted: .local, local: local, remote: remote)
        } else {
            self = .unrelated
        }
    }

    private init(
        _ state: MirroredTopicState, promoted: Site, local: TopicState, remote: TopicState
    ) {
        let (new, former) = promoted == .local ? (local, remote) : (remote, local)
        // After a switch, the topic is read-only in the former source cluster. That cluster can still append abort
        // markers for the transactions whose writes it has rejected. Do not count these markers as writes.
        let isFenced = state.wasSwitched && former.isFenced
        var (newWrites, formerWrites): (Int64, Int64) = (0, 0)
        for index in 0..<max(new.logEnds.count, former.logEnds.count) {
            let newEnd = index < new.logEnds.count ? new.logEnds[index] : 0
            let formerEnd = index < former.logEnds.count ? former.logEnds[index] : 0
            let (recorded, markerCount) = state.sharedRange(of: index)
            // Compute the offset up to which both clusters have the same records. This is normally `recorded`, the
            // offset that the mirror stored at the failover. If a cluster has since lost records and its log ends below
            // `recorded`, use that log's end offset instead.
            let shared = min(recorded, newEnd, formerEnd)
            newWrites.addSaturating(newEnd - shared - min(markerCount, max(0, newEnd - recorded)))
            formerWrites.addSaturating((isFenced ? min(formerEnd, recorded) : formerEnd) - shared)
        }
        let failover = Failover(
            promoted: promoted, state: state,
            localWrites: promoted == .local ? newWrites : formerWrites,
            remoteWrites: promoted == .local ? formerWrites : newWrites, isSourceFenced: isFenced)
        self = formerWrites > 0 ? .diverged(failover) : .failedOver(failover)
    }

    /// Returns how the mirror must handle a `--start` command, which makes the local topic a copy of the remote topic.
    ///
    /// - Parameter isConfirmed: True if the operator has agreed to remove any records that exist only in the local
    ///   topic.
    package func start(isConfirmed: Bool) -> StartDecision {
        switch self {
        case .unrelated: return .adoptIfEmpty
        case .mirroring(let source): return source == .remote ? .keep : .rejectCycle
        case .failedOver(let failover), .diverged(let failover):
            if failover.promoted == .local, failover.isSourceFenced { return .rejectFencedSource }
            return failover.localWrites == 0 || isConfirmed
                ? .align(failover) : .requireConsent(failover)
        }
    }
}

extension MirroredTopicState {
    /// Describes the partition `index` after a failover.
    ///
    /// - Returns: `end` is the offset below which the partition has the same records as in the former source cluster.
    ///   `markerCount` is the number of transaction markers that the failover has appended to the partition.
    fileprivate func sharedRange(of index: Int) -> (end: Int64, markerCount: Int64) {
        guard index < partitions.count else { return (0, 0) }
        let cut = partitions[index]
        // A negative `failoverEpoch` means that an operator has cancelled a failback. In that case, the logs of the two
        // clusters are the same only below `sharedEndOffset`.
        guard failoverEpoch >= 0 else { return (cut.sharedEndOffset, 0) }
        return (cut.endOffset, max(0, cut.failoverMarkerCount))
    }
}

extension Int64 {
    /// Adds `count`, and sets the value to `Int64.max` on overflow. An overflow is possible because the counts are
    /// computed from another cluster's offsets, which can be arbitrarily large.
    fileprivate mutating func addSaturating(_ count: Int64) {
        let (sum, overflow) = addingReportingOverflow(count)
        self = overflow ? .max : sum
    }
}

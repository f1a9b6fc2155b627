public import Broker
package import Bytes
package import InternalRecords
public import Metadata
public import Model
public import SimulatedIO

/// The invariant checker. It observes a cluster and its clients and reports the first `Invariant` that is violated.
public final class InvariantChecker {
    /// One incarnation of a node's process.
    public struct Incarnation: Hashable, Sendable {
        public let node: BrokerID
        public let number: Int

        public init(node: BrokerID, number: Int) {
            self.node = node
            self.number = number
        }
    }

    /// A node's last observed quorum state, with the number of votes observed at that time.
    private struct QuorumObservation: Equatable {
        let incarnation: Incarnation
        let status: NodeQuorumStatus
        let observedVoteCount: Int
    }

    private var quorumObservations: [BrokerID: QuorumObservation] = [:]
    private let violationLog = ViolationLog()
    private let disks = NodeDiskRegistry()
    private let quorum: QuorumInvariants
    private let votes: VoteInvariants
    private let electionFiles: QuorumStateFileInvariants
    let metadata: MetadataInvariants
    let partitions: PartitionInvariants
    private let leases: LeaseInvariants
    private let setAside: SetAsideInvariants
    /// The topics that are exempt from the replication invariants, because a cluster mirror manages them.
    private var uncheckedTopics: Set<Identifier> = []
    /// For each partition of the topics in `uncheckedTopics`, the log end offset of its most recently observed leader.
    package private(set) var uncheckedLogEnds: [TopicPartition: Offset] = [:]
    /// The observer of share group traffic, or nil if the run has no share group.
    private var shareObserver: ShareTrafficObserver?
    /// Called when an invariant is violated.
    public var onViolation: () -> Void = {}
    /// Called when a node has lost power.
    package var onPowerLoss: () -> Void = {}
    /// The invariants of tiered storage, or nil if the cluster has no tiered storage.
    package var tiering: TieredStorageInvariants?
    /// Called when a topic deletion is committed, before most brokers have applied it. This is a good time to produce
    /// to the topic.
    package var onTopicDeleted: (TopicID) -> Void = { _ in }

    public init(_ timeline: Timeline) {
        quorum = QuorumInvariants(disks, violationLog)
        votes = VoteInvariants(disks, violationLog)
        electionFiles = QuorumStateFileInvariants(disks, violationLog)
        metadata = MetadataInvariants(violationLog)
        partitions = PartitionInvariants(disks, violationLog)
        leases = LeaseInvariants(violationLog)
        setAside = SetAsideInvariants(disks, violationLog)
        self.timeline = timeline
        metadata.changed = { [partitions] key, name, state in
            timeline.add("\(name) now has \(Self.describe(for: state))")
            partitions.stateCommitted(key, name, state)
        }
        metadata.deleted = { [partitions, weak self] in
            partitions.topicDeleted($0)
            self?.onTopicDeleted($0)
        }
        quorum.onCommit = { [metadata] in metadata.committed($0) }
        violationLog.onViolation = { [weak self] violation in
            timeline.add("VIOLATION \(violation)")
            self?.onViolation()
        }
    }

    /// Formats a partition's state for the timeline.
    private static func describe(for state: PartitionImage) -> String {
        let brokers = { (list: [BrokerID]) in list.map { "\($0.rawValue)" }.joined(separator: ",") }
        return "leader \(state.leader?.rawValue ?? -1) in epoch \(state.leaderEpoch.rawValue), "
            + "ISR \(brokers(state.isr)), ELR \(brokers(state.eligibleLeaderReplicas)) of "
            + "\(brokers(state.replicas)), partition epoch \(state.partitionEpoch.rawValue)"
    }

    private let timeline: Timeline

    /// The violations, in the order in which they were detected.
    public var violations: [Violation] { violationLog.list }

    /// The number of Raft terms in which the metadata quorum had a leader.
    public var leaderCount: Int { quorum.leaders.count }

    /// The reason why the cluster is not fully healthy according to its metadata, or nil if it is healthy.
    public var unhealthyReason: String? { metadata.unhealthyReason }

    /// Returns whether some partitions are leaderless, and the last leader of each of them is one of `nodes`.
    public func lacksLeader(since nodes: [BrokerID]) -> Bool { metadata.lacksLeader(since: nodes) }

    public func report(_ rule: Invariant, _ cause: String) { violationLog.report(rule, cause) }

    /// Checks only the invariants in `rules` from now on. For example, a simulation calls this method before it injects
    /// a fault that loses committed data, which would violate the other invariants.
    package func checkOnly(_ rules: Set<Invariant>) { violationLog.checkedRules = rules }

    /// Stops checking the replication invariants for a topic that is mirrored between two clusters. A failover or a
    /// failback between the clusters can remove committed records, which the checks would report as a violation.
    package func stopChecking(topic: Identifier) {
        uncheckedTopics.insert(topic)
        for track in partitions.partitionStates.values where track.name.topic == topic {
            track.isVolatile = true
        }
    }

    /// The metadata that results from all committed records.
    package var committedMetadata: MetadataImage { metadata.referenceImage }

    /// Records a disaster recovery of the controller quorum. The recovered quorum has a single voter.
    ///
    /// - Parameter offset: The offset at which the metadata log continues.
    /// - Parameter records: The contents of the metadata snapshot from which the recovered quorum starts.
    package func quorumRecovered(at offset: Offset, with records: [MetadataRecord]) {
        votes.voterCount = 1
        quorum.restart(at: offset)
        metadata.restart(with: records)
    }

    // MARK: Nodes and their disks

    /// Registers a node's disk for checking.
    public func register(
        _ node: BrokerID, _ disk: SimulatedDisk, _ directoryID: DirectoryID,
        _ directories: [String] = [NodeLayout.dataDirectory]
    ) {
        disks.directories = directories
        disks.add(node, disk, directoryID)
    }

    /// Records that a node's disk lost durable data. The node is exempt from the durability checks until the controller
    /// removes it from the ISR and ELR.
    public func exempt(_ node: BrokerID) { partitions.exempt(node) }

    /// Records that a node's disk has returned to an earlier state, which lacks the node's later votes and terms.
    package func diskRestored(_ node: BrokerID) {
        exempt(node)
        votes.forgetLastVote(of: node)
        electionFiles.forget(node)
    }

    /// Records that a node's disk `former` was replaced by `disk`, which may be empty. The node is exempt from the
    /// durability checks until the controller removes it from the ISR and ELR.
    public func diskReplaced(
        _ node: BrokerID, _ former: SimulatedDisk, for disk: SimulatedDisk,
        _ directoryID: DirectoryID
    ) {
        disks.replaceDisk(node, former, for: disk, directoryID)
        partitions.exempt(node)
    }

    /// Records that a node's disk ignores fsync. The checker then treats all written data as durable, so the node must
    /// not lose power.
    public func markFsyncIgnored(_ node: BrokerID) { disks.markFsyncIgnored(node) }

    /// Returns the batches of a node's replica that are safe to corrupt, because all other replicas have them.
    public func repairableBatches(_ topicPartition: TopicPartition, on node: BrokerID)
        -> [ClosedSegmentBatch]
    {
        metadata.key(of: topicPartition).map { partitions.repairableBatches($0, on: node) } ?? []
    }

    /// Records a bit flip in a node's replica. The node must repair the corruption from other replicas.
    public func recordCorruption(of topicPartition: TopicPartition, on node: BrokerID) {
        if let key = metadata.key(of: topicPartition) { partitions.recordCorruption(key, on: node) }
    }

    /// Describes unrepaired corruption in these partitions. Returns nil if there is none.
    public func unrepairedCorruption(of topicPartitions: [TopicPartition]) -> String? {
        partitions.unrepairedCorruption(of: topicPartitions.compactMap { metadata.key(of: $0) })
    }

    /// Records the topic's `retention.bytes`, the amount of data that each partition must retain.
    package func setRetentionBytes(_ bytes: Int, of topic: Identifier) {
        partitions.retentionBytes[topic] = bytes
    }

    /// Records that a client requested the deletion of records below `offset`.
    package func allowDeletion(_ topicPartition: TopicPartition, upTo offset: Offset) {
        partitions.deletions[topicPartition] = max(
            partitions.deletions[topicPartition] ?? .zero, offset)
    }

    /// Returns the highest log start offset that a client has requested with DeleteRecords.
    package func requestedStart(of topicPartition: TopicPartition) -> Offset {
        partitions.deletions[topicPartition] ?? .zero
    }

    /// Records that DeleteRecords has succeeded for the records below `offset`.
    package func recordDeletion(_ topicPartition: TopicPartition, upTo offset: Offset) {
        if let key = metadata.key(of: topicPartition) {
            partitions.recordDeletion(key, upTo: offset)
        }
    }

    /// Returns true if a replica of the partition has completed a compaction.
    package func wasCompacted(_ topicPartition: TopicPartition) -> Bool {
        let track = metadata.key(of: topicPartition).flatMap { partitions.partitionStates[$0] }
        return track?.observations.values.contains { $0.cleanedUpTo > .zero } == true
    }

    /// Returns the base offsets of the partition's batches on a node's disk. The result includes the batches that the
    /// node has set aside.
    package func storedOffsets(of topicPartition: TopicPartition, on node: BrokerID) -> Set<Offset>
    {
        let batches = disks.allLogs(of: node, topicPartition, .visible).flatMap {
            $0.fingerprints(in: .zero..<Offset(.max))
        }
        return Set(batches.map(\.baseOffset))
    }

    /// Allows one unclean election in a partition. `body` is called when the elected replica starts to lead.
    package func allowUncleanElection(
        in topicPartition: TopicPartition, _ body: @escaping (UncleanElectionResult) -> Void
    ) {
        guard let key = metadata.key(of: topicPartition) else { return }
        partitions.partitionStates[key]?.onUncleanElection = body
    }

    /// Returns true if the partition has had an unclean leader election. The controller also performs an unclean
    /// election without an operator's request, if the ISR and the ELR are empty and the last known leader returns.
    package func hadUncleanElection(in topicPartition: TopicPartition) -> Bool {
        let state = metadata.key(of: topicPartition).flatMap { partitions.partitionStates[$0] }
        return state?.hadUncleanElection == true
    }

    /// Returns true if a reassignment has ever removed a replica of the partition.
    package func hasRemovedReplicas(_ topicPartition: TopicPartition) -> Bool {
        let state = metadata.key(of: topicPartition).flatMap { partitions.partitionStates[$0] }
        return state?.removedReplicas.isEmpty == false
    }

    /// Returns the offset below which all records of the partition are committed.
    package func committedEnd(of topicPartition: TopicPartition) -> Offset {
        metadata.key(of: topicPartition).map { partitions.committedEnd(of: $0) } ?? .zero
    }

    /// Returns the highest log start offset observed on any replica of the partition.
    package func highestStart(of topicPartition: TopicPartition) -> Offset {
        metadata.key(of: topicPartition).flatMap { partitions.partitionStates[$0]?.committed.start }
            ?? .zero
    }

    /// Returns the ISR that the controller committed most recently, with the leader last.
    package func inSync(_ topicPartition: TopicPartition) -> [BrokerID] {
        metadata.key(of: topicPartition).map { inSync($0) } ?? []
    }

    package func inSync(_ key: PartitionKey) -> [BrokerID] {
        guard let state = partitions.partitionStates[key]?.newest, let leader = state.leader else {
            return []
        }
        return state.isr.filter { $0 != leader } + [leader]
    }

    /// Sets the number of voters in the quorum.
    public func setVoterCount(_ count: Int) { votes.voterCount = count }

    // MARK: Node state, observed after each event loop iteration

    public func observe(
        _ status: NodeQuorumStatus, of incarnation: Incarnation, voters: () -> [ReplicaKey]
    ) {
        electionFiles.check(at: incarnation.node)
        // Skip unchanged state, which is the common case. Always check leaders, because they must step down in time.
        let observation = QuorumObservation(
            incarnation: incarnation, status: status, observedVoteCount: votes.observedVoteCount)
        guard status.isLeader || quorumObservations[incarnation.node] != observation else { return }
        quorumObservations[incarnation.node] = observation
        votes.observe(status, of: incarnation.node)
        guard quorum.observe(status, of: incarnation, at: timeline.now, voters: voters) else {
            return
        }
        timeline.add("node \(incarnation.node.rawValue) leads term \(status.term.rawValue)")
    }

    public func observe(_ image: MetadataImage, of node: BrokerID) {
        metadata.observe(image, of: node)
    }

    public func observe(_ status: LocalReplicaStatus, of incarnation: Incarnation) {
        partitions.observeTail(status, on: incarnation.node)
        guard uncheckedTopics.isEmpty || !uncheckedTopics.contains(status.partition.topic) else {
            if status.isLeader { uncheckedLogEnds[status.partition] = status.logEndOffset }
            return
        }
        partitions.observe(status, of: incarnation) { epoch in
            metadata.state(of: status.key, at: epoch)
        }
        setAside.observe(status, of: incarnation)
        guard let tiering, let track = partitions.partitionStates[status.key],
            track.divergedReplicas[incarnation.node] == nil
        else { return }
        tiering.observe(status, committed: track.committed)
    }

    /// Observes the leader lease and the metadata image of one of a node's event loops. `image` is called only if the
    /// metadata is new.
    ///
    /// - Returns: True if the node is fenced but still holds a lease. The caller must then pass its replicas to
    ///   `checkLease`.
    public func observe(
        _ shardStatus: ShardStatus, of node: BrokerID, image: () -> MetadataImage?
    ) -> Bool {
        leases.observe(shardStatus, of: node, image: image)
    }

    /// Checks the lease invariant for a replica whose event loop still holds a leader lease although its node is
    /// fenced.
    public func checkLease(_ status: LocalReplicaStatus, of node: BrokerID) {
        leases.check(status, of: node)
    }

    /// Returns the partition's most recently observed leader and leader epoch, or nil if no leader was observed.
    public func leadership(of topicPartition: TopicPartition) -> ObservedLeadership? {
        guard let key = metadata.key(of: topicPartition),
            let seen = partitions.latestTenure(of: key)
        else {
            return nil
        }
        return ObservedLeadership(
            topicPartition: topicPartition, node: seen.node, epoch: seen.epoch)
    }

    /// The record values in a node's replica of a partition. Empty once the node has removed the replica: a failed
    /// directory may still hold the log of an earlier topic with the same name, and that log does not count.
    package func values(of topicPartition: TopicPartition, on node: BrokerID) -> [String] {
        let log = disks.currentLog(of: node, topicPartition)
        return log?.records(in: .zero..<Offset(.max)).map { $0.value?.utf8 ?? "" } ?? []
    }

    /// The offsets of the records in a node's replica of a partition that have one of the given values.
    package func offsets(
        of values: Set<String>, in topicPartition: TopicPartition, on node: BrokerID
    )
        -> [Offset]
    {
        let records =
            disks.currentLog(of: node, topicPartition)?.records(in: .zero..<Offset(.max)) ?? []
        return records.filter { $0.value?.utf8.map(values.contains) == true }.map(\.offset)
    }

    /// Returns the `PartitionKey` of a partition that is given by topic name. If no topic has that name now, the last
    /// topic that had it is used.
    package func key(of topicPartition: TopicPartition) -> PartitionKey? {
        metadata.key(of: topicPartition)
    }

    /// Returns the partition's stale leader, which was fenced and replaced but still acts as leader. Returns nil if
    /// there is none.
    package func replacedLeader(of key: PartitionKey) -> (node: BrokerID, epoch: LeaderEpoch)? {
        partitions.replacedLeader(of: key).flatMap { leases.isFenced($0.node) ? $0 : nil }
    }

    /// Calls `body` with the metadata that results from each committed batch.
    package func onMetadataCommitted(_ body: @escaping (MetadataImage) -> Void) {
        metadata.batchReplayed = body
    }

    /// Calls `body` when a node truncates a log. This is a good time to inject a power loss.
    package func onLogTruncation(_ body: @escaping (BrokerID) -> Void) {
        partitions.onTruncation = body
    }

    /// Calls `body` when the quorum leader has appended a new voter set that is not yet replicated.
    package func onVoterSetAppended(_ body: @escaping (BrokerID) -> Void) {
        quorum.onVoterSetAppended = body
    }

    /// Calls `body` when a partition leader sends WriteShareGroupState to the share coordinator. This is a good time to
    /// crash either of them.
    package func onShareStateWrite(
        _ body: @escaping (_ leader: BrokerID, _ coordinator: BrokerID) -> Void
    ) {
        shareObserver?.onStateWrite = body
    }

    // MARK: Quorum messages

    /// Calls `body` when a candidate receives a granted vote. This is a good time to crash the voter.
    package func onVoteGranted(_ body: @escaping (BrokerID) -> Void) { votes.onVoteGranted = body }

    /// Records an observed vote. `directoryID` is the voter's directory, and nil means its current one.
    public func recordVote(
        _ node: BrokerID, _ directoryID: DirectoryID? = nil, votesFor candidate: BrokerID,
        in term: Int32
    ) {
        votes.recordVote(node, directoryID, votesFor: candidate, in: term)
    }

    // MARK: Client observations

    /// Starts recording the traffic between share consumers and partition leaders in the given share group history.
    package func observeShareTraffic(for violationLog: ShareGroupHistory) {
        shareObserver = ShareTrafficObserver(violationLog, now: { [timeline] in timeline.now }) {
            [partitions] key in
            partitions.latestTenure(of: key).map {
                ShareGroupHistory.LeaderTenure(node: $0.node, epoch: $0.epoch)
            }
        }
    }

    /// Checks that a record acknowledged with `acks=all` is committed.
    public func checkAcknowledged(_ offset: Offset, of topicPartition: TopicPartition) {
        guard let end = missedEnd(offset, of: topicPartition) else { return }
        report(
            .acknowledgedIsCommitted,
            "\(topicPartition)@\(offset.rawValue) is acknowledged, but the committed end is \(end.rawValue)"
        )
    }

    /// Checks that a record returned to a consumer is committed.
    public func checkConsumed(_ offset: Offset, of topicPartition: TopicPartition) {
        guard let end = missedEnd(offset, of: topicPartition) else { return }
        report(
            .readsAreCommitted,
            "\(topicPartition)@\(offset.rawValue) was read, but the committed end is \(end.rawValue)"
        )
    }

    /// Checks the latest offset that a leader returned for its partition.
    ///
    /// - Parameter acknowledged: The end offset of the records acknowledged before the request was sent.
    public func checkLatestOffset(
        _ end: Offset, of leadership: ObservedLeadership, acknowledged: Offset
    ) {
        let topicPartition = leadership.topicPartition
        let prefix =
            "\(topicPartition): node \(leadership.node.rawValue) returned latest offset \(end.rawValue)"
        let committed = committedEnd(of: topicPartition)
        if end > committed {
            report(.endsAreCurrent, "\(prefix), but the committed end is \(committed.rawValue)")
        }
        // A stale leader cannot know about the records that its successor acknowledged.
        guard end < acknowledged, self.leadership(of: topicPartition)?.epoch == leadership.epoch
        else {
            return
        }
        report(.endsAreCurrent, "\(prefix), but \(acknowledged.rawValue) was already acknowledged")
    }

    /// Returns the committed end offset if the record at `offset` is not committed. Otherwise returns nil.
    private func missedEnd(_ offset: Offset, of topicPartition: TopicPartition) -> Offset? {
        guard let key = metadata.key(of: topicPartition), !partitions.isVolatile(key) else {
            return nil
        }
        // A leader keeps committing until it applies the topic deletion, but the checker no longer tracks it.
        guard partitions.partitionStates[key]?.isDeleted != true else { return nil }
        let end = partitions.committedEnd(of: key)
        return end <= offset ? end : nil
    }
}

extension InvariantChecker: NetworkObserver {
    package func requestArrived(
        _ frame: SharedBytes, at host: String, port: UInt16, connection: UInt64
    ) {
        guard port == NodeLayout.controllerPort else {
            guard let shareObserver, let node = NodeLayout.id(of: host) else { return }
            return shareObserver.requestReceived(frame, by: node, connection: connection)
        }
        votes.requestReceived(frame, connection: connection)
    }

    package func responseArrived(
        _ frame: SharedBytes, from host: String, port: UInt16, connection: UInt64
    ) {
        let isVoters = port == NodeLayout.controllerPort
        guard isVoters ? votes.hasPendingRequests : shareObserver != nil,
            let node = NodeLayout.id(of: host)
        else { return }
        if isVoters {
            votes.responseReceived(frame, from: node, connection: connection)
        } else {
            shareObserver?.responseReceived(frame, from: node, connection: connection)
        }
    }

    package func connectionEnded(_ connection: UInt64) {
        shareObserver?.connectionEnded(connection)
    }
}

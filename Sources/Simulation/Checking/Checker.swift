public import Broker
internal import Bytes
public import Metadata
public import Model

/// The invariant checker. It observes a cluster and its clients and reports the first `Rule` that is violated.
public final class Checker {
    /// One incarnation of a node's process.
    public struct Life: Hashable, Sendable {
        public let node: BrokerID
        public let number: Int

        public init(node: BrokerID, number: Int) {
            self.node = node
            self.number = number
        }
    }

    /// A node's last observed quorum state, with the number of votes observed at that time.
    private struct QuorumSight: Equatable {
        let life: Life
        let facts: QuorumFacts
        let heardCount: Int
    }

    private var quorumSights: [BrokerID: QuorumSight] = [:]
    private let book = Violations()
    private let disks = NodeDisks()
    private let quorum: QuorumRules
    private let votes: VoteRules
    private let electionFiles: ElectionFileRules
    private let metadata: MetadataRules
    private let partitions: PartitionRules
    private let leases: LeaseRules
    /// The observer of share group traffic, or nil if the run has no share group.
    private var shareTap: ShareTap?
    /// Called when a rule is violated.
    public var whenBroken: () -> Void = {}
    /// Called when a topic deletion is committed, before most brokers have applied it. This is a good time to produce
    /// to the topic.
    var whenDeleted: (TopicID) -> Void = { _ in }

    public init(_ timeline: Timeline) {
        quorum = QuorumRules(disks, book)
        votes = VoteRules(disks, book)
        electionFiles = ElectionFileRules(disks, book)
        metadata = MetadataRules(book)
        partitions = PartitionRules(disks, book)
        leases = LeaseRules(book)
        self.timeline = timeline
        metadata.changed = { [partitions] key, name, state in
            timeline.add("\(name) now has \(Self.words(for: state))")
            partitions.stateCommitted(key, name, state)
        }
        metadata.deleted = { [partitions, weak self] in
            partitions.topicDeleted($0)
            self?.whenDeleted($0)
        }
        quorum.whenCommitted = { [metadata] in metadata.committed($0) }
        book.whenBroken = { [weak self] violation in
            timeline.add("VIOLATION \(violation)")
            self?.whenBroken()
        }
    }

    /// Formats a partition's state for the timeline.
    private static func words(for state: PartitionImage) -> String {
        let brokers = { (list: [BrokerID]) in list.map { "\($0.rawValue)" }.joined(separator: ",") }
        return "leader \(state.leader?.rawValue ?? -1) in epoch \(state.leaderEpoch.rawValue), "
            + "ISR \(brokers(state.isr)), ELR \(brokers(state.eligibleLeaderReplicas)) of "
            + "\(brokers(state.replicas)), partition epoch \(state.partitionEpoch.rawValue)"
    }

    private let timeline: Timeline

    /// The violations, in the order in which they were detected.
    public var violations: [Violation] { book.list }

    /// The number of terms that had a leader.
    public var leaderCount: Int { quorum.leaders.count }

    /// The reason why the cluster is not fully healthy according to its metadata, or nil if it is healthy.
    public var want: String? { metadata.want }

    /// Returns whether some partitions are leaderless and `broker` was the last leader of all of them.
    public func lacksLeader(since broker: BrokerID) -> Bool { metadata.lacksLeader(since: broker) }

    public func report(_ rule: Rule, _ cause: String) { book.report(rule, cause) }

    // MARK: Nodes and their disks

    /// Registers a node's disk for checking.
    public func watch(
        _ node: BrokerID, _ disk: SimulatedDisk, _ directoryID: DirectoryID,
        _ directories: [String] = [SimulatedNode.dataDirectory]
    ) {
        disks.directories = directories
        disks.add(node, disk, directoryID)
    }

    /// Records that a node's disk lost durable data. The node is exempt from the durability checks until the controller
    /// removes it from the ISR and ELR.
    public func excuse(_ node: BrokerID) { partitions.excuse(node) }

    /// Records that a node's disk `former` was replaced by `disk`, which may be empty. The node is exempt from the
    /// durability checks until the controller removes it from the ISR and ELR.
    public func diskExchanged(
        _ node: BrokerID, _ former: SimulatedDisk, for disk: SimulatedDisk,
        _ directoryID: DirectoryID
    ) {
        disks.exchange(node, former, for: disk, directoryID)
        partitions.excuse(node)
    }

    /// Records that a node's disk ignores fsync. The checker then treats all written data as durable, so the node must
    /// not lose power.
    public func distrust(_ node: BrokerID) { disks.distrust(node) }

    /// Returns the batches of a node's replica that are safe to corrupt, because all other replicas have them.
    public func repairable(_ place: TopicPartition, on node: BrokerID) -> [SealedBatch] {
        metadata.key(of: place).map { partitions.repairable($0, on: node) } ?? []
    }

    /// Records that a bit of a node's replica was flipped. The node must repair it from other replicas.
    public func noteDamage(of place: TopicPartition, on node: BrokerID) {
        if let key = metadata.key(of: place) { partitions.noteDamage(key, on: node) }
    }

    /// Describes unrepaired corruption in these partitions. Returns nil if there is none.
    public func damage(of places: [TopicPartition]) -> String? {
        partitions.damage(of: places.compactMap { metadata.key(of: $0) })
    }

    /// Records the topic's `retention.bytes`, the amount of data that each partition must retain.
    func keeps(_ bytes: Int, of topic: Identifier) { partitions.retained[topic] = bytes }

    /// Records that a client requested the deletion of records below `offset`.
    func mayDelete(_ place: TopicPartition, upTo offset: Offset) {
        partitions.deletions[place] = max(partitions.deletions[place] ?? .zero, offset)
    }

    /// Returns the offset below which all records of the partition are committed.
    func committedEnd(of place: TopicPartition) -> Offset {
        metadata.key(of: place).map { partitions.committedEnd(of: $0) } ?? .zero
    }

    /// Returns the highest log start offset observed on any replica of the partition.
    func highestStart(of place: TopicPartition) -> Offset {
        metadata.key(of: place).flatMap { partitions.tracks[$0]?.committed.start } ?? .zero
    }

    /// Returns the ISR that the controller committed most recently, with the leader last.
    func inSync(_ place: TopicPartition) -> [BrokerID] {
        metadata.key(of: place).map { inSync($0) } ?? []
    }

    func inSync(_ key: PartitionKey) -> [BrokerID] {
        guard let state = partitions.tracks[key]?.newest, let leader = state.leader else {
            return []
        }
        return state.isr.filter { $0 != leader } + [leader]
    }

    /// Sets the number of voters in the quorum.
    public func voters(_ count: Int) { votes.voterCount = count }

    // MARK: Node state, observed after each loop turn

    public func observe(
        _ facts: QuorumFacts, of life: Life, voters: () -> [ReplicaKey]
    ) {
        electionFiles.look(at: life.node)
        // Skip unchanged state, which is the common case. Always check leaders, because they must step down in time.
        let sight = QuorumSight(life: life, facts: facts, heardCount: votes.heardCount)
        guard facts.isLeader || quorumSights[life.node] != sight else { return }
        quorumSights[life.node] = sight
        votes.observe(facts, of: life.node)
        guard quorum.observe(facts, of: life, at: timeline.now, voters: voters) else { return }
        timeline.add("node \(life.node.rawValue) leads term \(facts.term.rawValue)")
    }

    public func observe(_ image: MetadataImage, of node: BrokerID) {
        metadata.observe(image, of: node)
    }

    public func observe(_ facts: ReplicaFacts, of life: Life) {
        partitions.observe(facts, of: life) { epoch in
            metadata.state(of: facts.key, at: epoch)
        }
    }

    /// Observes the lease and metadata state of one of a node's loops. `image` is called only if the metadata is new.
    ///
    /// - Returns: True if the node is fenced but still holds a lease. The caller must then pass its replicas to
    ///   `checkLease`.
    public func observe(
        _ standing: StandingFacts, of node: BrokerID, image: () -> MetadataImage?
    ) -> Bool {
        leases.observe(standing, of: node, image: image)
    }

    /// Checks a replica on a loop that still holds a lease although its node is fenced.
    public func checkLease(_ facts: ReplicaFacts, of node: BrokerID) {
        leases.check(facts, of: node)
    }

    /// Returns the partition's most recently observed leader and leader epoch, or nil if no leader was observed.
    public func leadership(of place: TopicPartition) -> EpochProbe.Leadership? {
        guard let key = metadata.key(of: place), let seen = partitions.newestReign(of: key) else {
            return nil
        }
        return EpochProbe.Leadership(place: place, node: seen.node, epoch: seen.epoch)
    }

    /// The record values in a node's replica of a partition. Empty once the node has removed the replica: a failed
    /// directory may still hold the log of an earlier topic with the same name, and that log does not count.
    func values(of place: TopicPartition, on node: BrokerID) -> [String] {
        let log = disks.currentLog(of: node, place)
        return log?.records(in: .zero..<Offset(.max)).map { $0.value?.utf8 ?? "" } ?? []
    }

    /// Returns the partition's key in the topic that has this name now or had it last.
    func key(of place: TopicPartition) -> PartitionKey? { metadata.key(of: place) }

    /// Returns the previous leader if it was fenced and replaced but still acts as leader. Otherwise returns nil.
    func replacedLeader(of key: PartitionKey) -> (node: BrokerID, epoch: LeaderEpoch)? {
        partitions.replacedLeader(of: key).flatMap { leases.isFenced($0.node) ? $0 : nil }
    }

    /// Calls `body` when a node truncates a log. This is a good time to inject a power loss.
    func whenLogIsCut(_ body: @escaping (BrokerID) -> Void) { partitions.whenCut = body }

    /// Calls `body` when the quorum leader has appended a new voter set that is not yet replicated.
    func whenVotersAreWritten(_ body: @escaping (BrokerID) -> Void) {
        quorum.whenVotersAreWritten = body
    }

    /// Calls `body` when a partition leader sends WriteShareGroupState to the share coordinator. This is a good time to
    /// crash either of them.
    func whenShareStateIsSent(
        _ body: @escaping (_ leader: BrokerID, _ coordinator: BrokerID) -> Void
    ) {
        shareTap?.whenStateIsSent = body
    }

    // MARK: Quorum messages

    /// Calls `body` when a candidate receives a granted vote. This is a good time to crash the voter.
    func whenVoteIsGranted(_ body: @escaping (BrokerID) -> Void) { votes.whenGranted = body }

    /// Records an observed vote. `directoryID` is the voter's directory, and nil means its current one.
    public func heard(
        _ node: BrokerID, _ directoryID: DirectoryID? = nil, votesFor candidate: BrokerID,
        in term: Int32
    ) {
        votes.heard(node, directoryID, votesFor: candidate, in: term)
    }

    // MARK: Client observations

    /// Records the requests and responses between share consumers and partition leaders in `book`.
    func listen(for book: ShareBook) {
        shareTap = ShareTap(book, now: { [timeline] in timeline.now }) { [partitions] key in
            partitions.newestReign(of: key).map { ShareBook.Reign(node: $0.node, epoch: $0.epoch) }
        }
    }

    /// Checks that a record acknowledged with `acks=all` is committed.
    public func acknowledged(_ offset: Offset, of place: TopicPartition) {
        guard let end = missedEnd(offset, of: place) else { return }
        report(
            .acknowledgedIsCommitted,
            "\(place)@\(offset.rawValue) is acknowledged, but the committed end is \(end.rawValue)")
    }

    /// Checks that a record returned to a consumer is committed.
    public func wasRead(_ offset: Offset, of place: TopicPartition) {
        guard let end = missedEnd(offset, of: place) else { return }
        report(
            .readsAreCommitted,
            "\(place)@\(offset.rawValue) was read, but the committed end is \(end.rawValue)")
    }

    /// Checks the latest offset that a leader returned for its partition.
    ///
    /// - Parameter acknowledged: The end offset of the records acknowledged before the request was sent.
    public func toldEnd(
        _ end: Offset, of leadership: EpochProbe.Leadership, acknowledged: Offset
    ) {
        let place = leadership.place
        let said = "\(place): node \(leadership.node.rawValue) returned latest offset \(end.rawValue)"
        let committed = committedEnd(of: place)
        if end > committed {
            report(.endsAreCurrent, "\(said), but the committed end is \(committed.rawValue)")
        }
        // A stale leader cannot know about the records that its successor acknowledged.
        guard end < acknowledged, self.leadership(of: place)?.epoch == leadership.epoch else {
            return
        }
        report(.endsAreCurrent, "\(said), but \(acknowledged.rawValue) was already acknowledged")
    }

    /// Returns the committed end offset if the record at `offset` is not committed. Otherwise returns nil.
    private func missedEnd(_ offset: Offset, of place: TopicPartition) -> Offset? {
        guard let key = metadata.key(of: place), !partitions.isVolatile(key) else { return nil }
        // A leader keeps committing until it applies the topic deletion, but the checker no longer tracks it.
        guard partitions.tracks[key]?.isDeleted != true else { return nil }
        let end = partitions.committedEnd(of: key)
        return end <= offset ? end : nil
    }
}

extension Checker: NetworkTap {
    func requestArrived(
        _ frame: SharedBytes, at host: String, port: UInt16, connection: UInt64
    ) {
        guard port == SimulatedNode.controllerPort else {
            guard let shareTap, let node = SimulatedNode.id(of: host) else { return }
            return shareTap.requestHeard(frame, by: node, connection: connection)
        }
        votes.requestHeard(frame, connection: connection)
    }

    func answerArrived(
        _ frame: SharedBytes, from host: String, port: UInt16, connection: UInt64
    ) {
        let isVoters = port == SimulatedNode.controllerPort
        guard isVoters ? votes.isAnswerDue : shareTap != nil,
            let node = SimulatedNode.id(of: host)
        else { return }
        if isVoters {
            votes.responseHeard(frame, from: node, connection: connection)
        } else {
            shareTap?.answerHeard(frame, from: node, connection: connection)
        }
    }

    func connectionEnded(_ connection: UInt64) { shareTap?.connectionEnded(connection) }
}

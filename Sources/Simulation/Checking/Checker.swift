public import Broker
internal import Bytes
public import Metadata
public import Model

/// Watches a cluster and what its clients saw, and names the first `Rule` that was broken.
public final class Checker {
    /// One life of a node's process.
    public struct Life: Hashable, Sendable {
        public let node: BrokerID
        public let number: Int

        public init(node: BrokerID, number: Int) {
            self.node = node
            self.number = number
        }
    }

    /// What a node was last seen to believe of the quorum, and how many votes had been heard then.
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
    /// Hears the members of share groups, if there are any.
    private var shareTap: ShareTap?
    /// Called when a rule is broken.
    public var whenBroken: () -> Void = {}
    /// Called when the deletion of a topic is committed, and hardly anybody has heard of it: a good moment to write.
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
            timeline.add("\(name) has now \(Self.words(for: state))")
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

    /// A partition's state as a timeline tells it.
    private static func words(for state: PartitionImage) -> String {
        let brokers = { (list: [BrokerID]) in list.map { "\($0.rawValue)" }.joined(separator: ",") }
        return "leader \(state.leader?.rawValue ?? -1) in epoch \(state.leaderEpoch.rawValue), "
            + "ISR \(brokers(state.isr)), ELR \(brokers(state.eligibleLeaderReplicas)) of "
            + "\(brokers(state.replicas)), partition epoch \(state.partitionEpoch.rawValue)"
    }

    private let timeline: Timeline

    /// Rules that were broken, in the order in which that was seen.
    public var violations: [Violation] { book.list }

    /// Terms that had a leader.
    public var leaderCount: Int { quorum.leaders.count }

    /// What is still missing from a cluster in which all is well, as its metadata says; nil if nothing is.
    public var want: String? { metadata.want }

    /// Whether the metadata names partitions that have no leader, all of which `broker` led last.
    public func lacksLeader(since broker: BrokerID) -> Bool { metadata.lacksLeader(since: broker) }

    public func report(_ rule: Rule, _ cause: String) { book.report(rule, cause) }

    // MARK: Nodes and their disks

    /// A node whose disk is looked at.
    public func watch(
        _ node: BrokerID, _ disk: SimulatedDisk, _ directoryID: DirectoryID,
        _ directories: [String] = [SimulatedNode.dataDirectory]
    ) {
        disks.directories = directories
        disks.add(node, disk, directoryID)
    }

    /// A node's disk has lost what was durable on it: it is not held to its promises until the controller
    /// has struck it off.
    public func excuse(_ node: BrokerID) { partitions.excuse(node) }

    /// A node's disk was exchanged, for one that may be empty, and the one it had is `former`. The node is not held to
    /// its promises until the controller has struck it off.
    public func diskExchanged(
        _ node: BrokerID, _ former: SimulatedDisk, for disk: SimulatedDisk,
        _ directoryID: DirectoryID
    ) {
        disks.exchange(node, former, for: disk, directoryID)
        partitions.excuse(node)
    }

    /// A node's disk lies about syncs: what was written there is taken for durable. It must not lose power.
    public func distrust(_ node: BrokerID) { disks.distrust(node) }

    /// Where a bit may be forgotten of a node's replica, because all others have what it holds there.
    public func repairable(_ place: TopicPartition, on node: BrokerID) -> [SealedBatch] {
        metadata.key(of: place).map { partitions.repairable($0, on: node) } ?? []
    }

    /// A node's disk has forgotten a bit of a partition, which is to be got back from others.
    public func noteDamage(of place: TopicPartition, on node: BrokerID) {
        if let key = metadata.key(of: place) { partitions.noteDamage(key, on: node) }
    }

    /// What of these is damaged and was not got back; nil if nothing is.
    public func damage(of places: [TopicPartition]) -> String? {
        partitions.damage(of: places.compactMap { metadata.key(of: $0) })
    }

    /// Retention keeps so many bytes of each of the topic's partitions.
    func keeps(_ bytes: Int, of topic: Identifier) { partitions.retained[topic] = bytes }

    /// Somebody asks to delete records.
    func mayDelete(_ place: TopicPartition, upTo offset: Offset) {
        partitions.deletions[place] = max(partitions.deletions[place] ?? .zero, offset)
    }

    /// Up to where all of a partition is committed.
    func committedEnd(of place: TopicPartition) -> Offset {
        metadata.key(of: place).map { partitions.committedEnd(of: $0) } ?? .zero
    }

    /// The highest offset at which a log of a partition was seen to begin.
    func highestStart(of place: TopicPartition) -> Offset {
        metadata.key(of: place).flatMap { partitions.tracks[$0]?.committed.start } ?? .zero
    }

    /// Who is in sync by the newest that the controller has committed, the leader last.
    func inSync(_ place: TopicPartition) -> [BrokerID] {
        metadata.key(of: place).map { inSync($0) } ?? []
    }

    func inSync(_ key: PartitionKey) -> [BrokerID] {
        guard let state = partitions.tracks[key]?.newest, let leader = state.leader else {
            return []
        }
        return state.isr.filter { $0 != leader } + [leader]
    }

    /// How many voters the quorum has.
    public func voters(_ count: Int) { votes.voterCount = count }

    // MARK: The nodes' states, after each turn of their loops

    public func observe(
        _ facts: QuorumFacts, of life: Life, voters: () -> [ReplicaKey]
    ) {
        electionFiles.look(at: life.node)
        // Mostly nothing has changed. Leaders are looked at all the time, for they must step down in time.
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

    /// What a loop of a node goes by, and its metadata, which is only asked for if it is news.
    ///
    /// - Returns: whether the node is fenced and may not know: what it leads wants a look (`checkLease`).
    public func observe(
        _ standing: StandingFacts, of node: BrokerID, image: () -> MetadataImage?
    ) -> Bool {
        leases.observe(standing, of: node, image: image)
    }

    /// A replica on a loop that goes by its lease, of a node that is fenced.
    public func checkLease(_ facts: ReplicaFacts, of node: BrokerID) {
        leases.check(facts, of: node)
    }

    /// Who was last seen to lead a partition, and in which epoch; nil if nobody was.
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

    /// Which topic has that name now, or had it last.
    func key(of place: TopicPartition) -> PartitionKey? { metadata.key(of: place) }

    /// Who was fenced as the last leader of a partition, and replaced, and has not heard of it; nil if nobody.
    func replacedLeader(of key: PartitionKey) -> (node: BrokerID, epoch: LeaderEpoch)? {
        partitions.replacedLeader(of: key).flatMap { leases.isFenced($0.node) ? $0 : nil }
    }

    /// Calls `body` when a log of a node was cut: a good moment for its power to fail.
    func whenLogIsCut(_ body: @escaping (BrokerID) -> Void) { partitions.whenCut = body }

    /// Calls `body` when a leader of the quorum has written who votes from now on, and nobody else has that yet.
    func whenVotersAreWritten(_ body: @escaping (BrokerID) -> Void) {
        quorum.whenVotersAreWritten = body
    }

    /// Calls `body` when the leader of a partition asks a coordinator to keep what members of a share group have said:
    /// a good moment for one of them to die.
    func whenShareStateIsSent(
        _ body: @escaping (_ leader: BrokerID, _ coordinator: BrokerID) -> Void
    ) {
        shareTap?.whenStateIsSent = body
    }

    // MARK: The quorum's words

    /// Calls `body` when a voter's vote for another is heard: a good moment to crash the voter.
    func whenVoteIsGranted(_ body: @escaping (BrokerID) -> Void) { votes.whenGranted = body }

    /// A vote that was heard, kept in such a directory of the node; nil: in its present one.
    public func heard(
        _ node: BrokerID, _ directoryID: DirectoryID? = nil, votesFor candidate: BrokerID,
        in term: Int32
    ) {
        votes.heard(node, directoryID, votesFor: candidate, in: term)
    }

    // MARK: The clients' side

    /// Notes in `book` what members of a share group and leaders say to each other.
    func listen(for book: ShareBook) {
        shareTap = ShareTap(book, now: { [timeline] in timeline.now }) { [partitions] key in
            partitions.newestReign(of: key).map { ShareBook.Reign(node: $0.node, epoch: $0.epoch) }
        }
    }

    /// `acks=all` acknowledged a record.
    public func acknowledged(_ offset: Offset, of place: TopicPartition) {
        guard let end = missedEnd(offset, of: place) else { return }
        report(
            .acknowledgedIsCommitted,
            "\(place)@\(offset.rawValue) is acknowledged, committed is \(end.rawValue)")
    }

    /// A reader was given a record.
    public func wasRead(_ offset: Offset, of place: TopicPartition) {
        guard let end = missedEnd(offset, of: place) else { return }
        report(
            .readsAreCommitted,
            "\(place)@\(offset.rawValue) was read, committed is \(end.rawValue)")
    }

    /// A leader was asked where its partition ends.
    ///
    /// - Parameter acknowledged: the end of what was acknowledged before it was asked.
    public func toldEnd(
        _ end: Offset, of leadership: EpochProbe.Leadership, acknowledged: Offset
    ) {
        let place = leadership.place
        let said = "\(place): node \(leadership.node.rawValue) says that it ends at \(end.rawValue)"
        let committed = committedEnd(of: place)
        if end > committed {
            report(.endsAreCurrent, "\(said), committed is \(committed.rawValue)")
        }
        // Who was replaced and has not heard of it knows nothing of what others acknowledge.
        guard end < acknowledged, self.leadership(of: place)?.epoch == leadership.epoch else {
            return
        }
        report(.endsAreCurrent, "\(said), and \(acknowledged.rawValue) was acknowledged before")
    }

    /// Where what is committed ends, if that is not beyond `offset`.
    private func missedEnd(_ offset: Offset, of place: TopicPartition) -> Offset? {
        guard let key = metadata.key(of: place), !partitions.isVolatile(key) else { return nil }
        // A leader commits until it hears that its topic is deleted, and is not followed any more.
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

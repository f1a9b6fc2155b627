public import Model
internal import Wire
package import WireMessages

/// The client's cached metadata for one partition.
public struct CachedPartitionMetadata: Hashable, Sendable {
    public let partition: Int32
    /// The broker ID of the partition leader, or `.none` while there is no leader.
    public var leader: BrokerID
    /// The leader epoch, or `.none` if the server did not report it.
    public var leaderEpoch: LeaderEpoch
    public let replicas: [BrokerID]
    public let inSync: [BrokerID]
}

/// The client's cached metadata for one topic.
public struct CachedTopicMetadata: Hashable, Sendable {
    public let name: Identifier
    /// The topic ID, or `.zero` if the server did not report it.
    public let id: TopicID
    public let isInternal: Bool
    /// The partitions, indexed by partition number.
    public var partitions: [CachedPartitionMetadata]

    /// The numbers of the topic's partitions that have a leader.
    public var available: [Int32] {
        partitions.compactMap { $0.leader == .none ? nil : $0.partition }
    }
}

/// The client's cache of cluster metadata and its refresh schedule. It corresponds to `Metadata` in Kafka's Java
/// client.
///
/// A refresh is due when a component reports stale metadata (`requestUpdate`), when a topic in use is missing, or when
/// the metadata reaches its maximum age. The cache tracks one request at a time. After a failure or an incomplete
/// response, the next request waits for a backoff.
struct MetadataCache: Sendable {
    private(set) var clusterID: String?
    /// The node to which controller requests are sent. Any broker can forward them to the controller (KIP-590).
    private(set) var controllerID: BrokerID = .none
    private(set) var nodes: [(id: BrokerID, address: ServerAddress)] = []
    /// The rack of each node that reports one.
    private(set) var racks: [BrokerID: Identifier] = [:]
    private(set) var topics: [Identifier: CachedTopicMetadata] = [:]
    private(set) var names: [TopicID: Identifier] = [:]
    /// The error code of each requested topic that the last response could not describe.
    private(set) var topicErrors: [Identifier: ErrorCode] = [:]
    /// The first topic in use that has a non-retriable error, such as an authorization failure.
    private(set) var rejectedTopic: Identifier?
    /// The error with which the last metadata request was rejected, if any.
    private(set) var rejection: ClientError?
    /// The topics that this client uses, whose metadata the cache keeps current.
    private var topicsInUse: Set<Identifier> = []
    private let endpointType: ClientConfiguration.EndpointType
    private let maxAge: Duration
    private let slowResponseThreshold: Duration
    private let backoff: ExponentialBackoff
    var allowsAutoTopicCreation = false
    /// True if the client requests metadata for all topics.
    var needsAllTopics = false {
        didSet {
            if needsAllTopics, !oldValue {
                hasAllTopics = false
                requestUpdate()
            }
        }
    }
    /// True once a response to a request for all topics has arrived.
    private(set) var hasAllTopics = false
    private var hasRequestedAllTopics = false

    private enum Refresh: Hashable, Sendable {
        /// The metadata is fresh until the given time.
        case idle(until: Instant)
        case due(notBefore: Instant)
        /// A Metadata request has been in flight since the given time. After `slowResponseThreshold`, it is resent to
        /// another server.
        case inFlight(isStale: Bool, since: Instant)
    }
    private var refresh: Refresh = .due(notBefore: .zero)
    private var failedRefreshCount = 0

    init(_ configuration: ClientConfiguration) {
        endpointType = configuration.endpointType
        maxAge = configuration.metadataMaxAge
        slowResponseThreshold = configuration.slowResponseThreshold
        // Cap the backoff below `retryBackoffMax`. The most urgent refresh finds the new leader after a failure, and an
        // election takes well under a second.
        let longest = min(configuration.retryBackoff * 2, configuration.retryBackoffMax)
        backoff = ExponentialBackoff(initial: configuration.retryBackoff, maximum: longest)
    }

    /// True once a metadata response has arrived.
    var isKnown: Bool { clusterID != nil || !nodes.isEmpty }

    func partition(_ partition: TopicPartition) -> CachedPartitionMetadata? {
        guard let topic = topics[partition.topic] else { return nil }
        return topic.partitionMetadata(of: partition.partition)
    }

    // MARK: Refresh scheduling

    /// Adds a topic to those whose metadata the cache keeps current, and requests a refresh if its metadata is missing.
    mutating func addTopic(_ topic: Identifier) {
        guard topicsInUse.insert(topic).inserted, topics[topic] == nil else { return }
        requestUpdate()
    }

    /// Removes a topic from those whose metadata the cache keeps current.
    mutating func removeTopic(_ topic: Identifier) {
        topicsInUse.remove(topic)
        if rejectedTopic == topic { updateRejectedTopic() }
    }

    /// Returns the topic's error code if it is not retriable. `UNKNOWN_SERVER_ERROR` counts as transient here.
    func rejection(of topic: Identifier) -> ErrorCode? {
        guard let code = topicErrors[topic], Self.isNonRetriable(code) else { return nil }
        return code
    }

    private static func isNonRetriable(_ code: ErrorCode) -> Bool {
        code.retryPolicy == .fail && code != .unknownServerError
    }

    private mutating func updateRejectedTopic() {
        rejectedTopic = topicErrors.keys.filter {
            topicsInUse.contains($0) && rejection(of: $0) != nil
        }
        .min()
    }

    /// Marks the metadata as stale and schedules a refresh.
    mutating func requestUpdate() {
        switch refresh {
        case .idle: refresh = .due(notBefore: failedRefreshCount == 0 ? .zero : backoffEnd)
        case .due: break
        case .inFlight(_, let since): refresh = .inFlight(isStale: true, since: since)
        }
    }
    private var backoffEnd: Instant = .zero

    /// Schedules a refresh because a needed node or topic is missing. The refresh backs off if a response has just
    /// arrived, because the node or topic may stay missing for a long time.
    mutating func requestUpdateWithBackoff() {
        if case .idle = refresh { refresh = .due(notBefore: backoffEnd) }
    }

    /// Returns true if a metadata request should be sent now.
    func isRefreshDue(now: Instant) -> Bool { now >= nextRefresh }

    /// True if a metadata request is scheduled or in flight.
    var isAwaitingRefresh: Bool {
        if case .idle = refresh { false } else { true }
    }

    /// The time at which the next metadata request is due.
    var nextRefresh: Instant {
        switch refresh {
        case .idle(let until): until
        case .due(let notBefore): notBefore
        case .inFlight(_, let since): since + slowResponseThreshold
        }
    }

    /// Builds the next metadata request and marks it as in flight.
    mutating func makeRequest(now: Instant) -> OutgoingRequest {
        refresh = .inFlight(isStale: false, since: now)
        switch endpointType {
        case .controllers:
            var request = DescribeClusterRequest()
            request.endpointType = 2
            return OutgoingRequest(request, versions: 1...2)
        case .brokers:
            hasRequestedAllTopics = needsAllTopics
            let request = MetadataRequest(
                names: needsAllTopics ? nil : topicsInUse.sorted(),
                createsMissingTopics: allowsAutoTopicCreation && !needsAllTopics)
            return OutgoingRequest(request, versions: MetadataRequest.clientVersions)
        }
    }

    /// Stores a metadata error that every server would return, such as an authentication failure.
    mutating func recordRejection(_ error: ClientError) { rejection = error }

    /// Schedules a retry with backoff after a failed metadata request.
    mutating func handleRequestFailure(now: Instant, random: inout PRNG) {
        failedRefreshCount += 1
        let next = now + backoff.delay(after: failedRefreshCount, using: &random)
        backoffEnd = next
        refresh = .due(notBefore: next)
    }
}

// MARK: - Responses

extension MetadataCache {
    /// Applies a Metadata response. Returns false if the server requires the client to rebootstrap.
    mutating func received(
        _ response: MetadataResponse, now: Instant, random: inout PRNG
    ) -> Bool {
        if response.errorCode == .rebootstrapRequired {
            handleRequestFailure(now: now, random: &random)
            return false
        }
        rejection = nil
        clusterID = response.clusterID ?? clusterID
        controllerID = BrokerID(response.controllerID)
        replaceNodes(response.brokers.map { ($0.nodeID, $0.host, $0.port) })
        racks = [:]
        for broker in response.brokers { racks[BrokerID(broker.nodeID)] = broker.rack }
        var isComplete = true
        if hasRequestedAllTopics { removeAbsentTopics(response) }
        for topic in response.topics {
            guard let name = topic.name else { continue }
            isComplete = applyTopicMetadata(topic, named: name) && isComplete
        }
        updateRejectedTopic()
        scheduleNextRefresh(isComplete: isComplete, now: now, random: &random)
        return true
    }

    /// Returns true if the cache has a newer leader epoch than the response for some partition. The server that sent
    /// such a response has outdated metadata.
    func hasNewerLeaderEpoch(than response: MetadataResponse) -> Bool {
        response.topics.contains { topic in
            guard let name = topic.name, let known = topics[name] else { return false }
            guard known.id == TopicID(topic.topicID) else { return false }
            return topic.partitions.contains { entry in
                let epoch = LeaderEpoch(entry.leaderEpoch)
                guard let cached = known.partitionMetadata(of: entry.partitionIndex) else {
                    return false
                }
                return epoch != .none && epoch < cached.leaderEpoch
            }
        }
    }

    /// Removes the topics that are missing from a response for all topics.
    private mutating func removeAbsentTopics(_ response: MetadataResponse) {
        hasAllTopics = true
        let present = Set(response.topics.compactMap(\.name))
        for name in topics.keys.filter({ !present.contains($0) }).sorted() { drop(name) }
        for name in topicsInUse.sorted() where !present.contains(name) {
            topicErrors[name] = .unknownTopicOrPartition
        }
    }

    /// Applies a DescribeCluster response, which replaces Metadata when the client is bootstrapped from controllers.
    mutating func received(
        _ response: DescribeClusterResponse, now: Instant, random: inout PRNG
    ) {
        guard response.errorCode == .none else {
            rejection = .rejected(response.errorCode, message: response.errorMessage)
            handleRequestFailure(now: now, random: &random)
            return
        }
        rejection = nil
        clusterID = response.clusterID
        controllerID = BrokerID(response.controllerID)
        replaceNodes(response.brokers.map { ($0.brokerID, $0.host, $0.port) })
        scheduleNextRefresh(isComplete: controllerID != .none, now: now, random: &random)
    }

    private mutating func replaceNodes(_ list: [(Int32, String, Int32)]) {
        nodes = list.compactMap { id, host, port in
            guard let port = UInt16(exactly: port), port > 0, !host.isEmpty else { return nil }
            return (BrokerID(id), ServerAddress(host: host, port: port))
        }
        nodes.sort { $0.id < $1.id }
    }

    /// Applies one topic's metadata. Returns false if the topic needs another refresh.
    private mutating func applyTopicMetadata(
        _ response: MetadataResponse.MetadataResponseTopic, named name: Identifier
    ) -> Bool {
        guard response.errorCode == .none else {
            topicErrors[name] = response.errorCode
            if response.errorCode == .unknownTopicOrPartition { drop(name) }
            return Self.isNonRetriable(response.errorCode)
        }
        topicErrors[name] = nil
        let id = TopicID(response.topicID)
        var partitions: [CachedPartitionMetadata] = []
        for entry in response.partitions.sorted(by: { $0.partitionIndex < $1.partitionIndex }) {
            // The array is indexed by partition number, so reject a list with gaps. No server sends one.
            guard entry.partitionIndex == Int32(partitions.count) else { return false }
            let hasLeader = entry.errorCode == .none && entry.leaderID >= 0
            partitions.append(
                CachedPartitionMetadata(
                    partition: entry.partitionIndex,
                    leader: hasLeader ? BrokerID(entry.leaderID) : .none,
                    leaderEpoch: LeaderEpoch(entry.leaderEpoch),
                    replicas: entry.replicaNodes.map { BrokerID($0) },
                    inSync: entry.isrNodes.map { BrokerID($0) }))
        }
        if let known = topics[name], known.id == id { keepNewer(&partitions, than: known) }
        drop(name)
        topics[name] = CachedTopicMetadata(
            name: name, id: id, isInternal: response.isInternal, partitions: partitions)
        if id != .zero { names[id] = name }
        return partitions.allSatisfy { $0.leader != .none }
    }

    /// Keeps each cached partition leader whose epoch is newer than the one in the response, so that a response from a
    /// lagging server cannot restore an old leader (KIP-320).
    private func keepNewer(
        _ partitions: inout [CachedPartitionMetadata], than known: CachedTopicMetadata
    ) {
        for index in partitions.indices where index < known.partitions.count {
            let before = known.partitions[index]
            guard before.leaderEpoch > partitions[index].leaderEpoch else { continue }
            guard partitions[index].leaderEpoch != .none else { continue }
            partitions[index].leader = before.leader
            partitions[index].leaderEpoch = before.leaderEpoch
        }
    }

    private mutating func drop(_ name: Identifier) {
        guard let old = topics.removeValue(forKey: name) else { return }
        if names[old.id] == name { names[old.id] = nil }
    }

    private mutating func scheduleNextRefresh(isComplete: Bool, now: Instant, random: inout PRNG) {
        var isStale = false
        if case .inFlight(isStale: true, _) = refresh { isStale = true }
        guard isComplete, !isStale else {
            failedRefreshCount += 1
            let next = now + backoff.delay(after: failedRefreshCount, using: &random)
            backoffEnd = next
            refresh = .due(notBefore: next)
            return
        }
        failedRefreshCount = 0
        backoffEnd = now + backoff.initial
        refresh = .idle(until: now + maxAge)
    }

    /// Applies a new leader reported in a Produce or Fetch response (KIP-951). Returns true if the cache changed.
    mutating func leaderChanged(
        of partition: TopicPartition, to leader: BrokerID, epoch: LeaderEpoch
    ) -> Bool {
        guard let view = self.partition(partition), epoch > view.leaderEpoch, leader != .none else {
            return false
        }
        guard nodes.contains(where: { $0.id == leader }) else { return false }
        topics[partition.topic]?.partitions[Int(partition.partition)].leader = leader
        topics[partition.topic]?.partitions[Int(partition.partition)].leaderEpoch = epoch
        return true
    }

    /// Adds or updates a node endpoint that a response included with a leader change (KIP-951).
    mutating func updateNode(_ id: BrokerID, at address: ServerAddress) {
        if let index = nodes.firstIndex(where: { $0.id == id }) {
            nodes[index].address = address
        } else {
            nodes.append((id, address))
            nodes.sort { $0.id < $1.id }
        }
    }
}

extension CachedTopicMetadata {
    /// Returns the metadata of partition `number`, or nil if the topic has no such partition.
    func partitionMetadata(of number: Int32) -> CachedPartitionMetadata? {
        guard number >= 0, Int(number) < partitions.count else { return nil }
        return partitions[Int(number)]
    }
}

extension MetadataRequest {
    /// The versions that the client uses. Version 4 is the first that can disable automatic topic creation.
    package static var clientVersions: ClosedRange<Int16> { 4...validVersions.upperBound }

    /// Creates a request for these topics, or for all topics if `names` is nil.
    package init(names: [Identifier]?, createsMissingTopics: Bool = false) {
        self.init(
            topics: names?.map { .init(name: $0) }, allowAutoTopicCreation: createsMissingTopics)
    }
}

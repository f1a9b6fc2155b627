internal import Configuration
internal import InternalRecords
internal import Metadata
public import Model

extension Controller {
    /// Handles CreateTopics. Each topic succeeds or fails independently.
    ///
    /// - Parameters:
    ///   - validateOnly: If true, the method returns the results but no records.
    ///   - isWithinQuota: Returns whether the client's mutation quota allows that many partitions (KIP-599).
    ///   - isVisible: Whether an error message may name an existing topic to this client.
    public mutating func createTopics(
        _ topics: [NewTopic], validateOnly: Bool, isWithinQuota: (Int) -> Bool = { _ in true },
        isVisible: (Identifier) -> Bool = { _ in true }
    ) -> ControllerResult<[TopicResult<CreatedTopic>]> {
        var draft = draft
        var placer = ReplicaPlacer(image.undrainedBrokers, random: &random)
        let named = DuplicateDetector(topics.map(\.name))
        var results: [TopicResult<CreatedTopic>] = []
        var rejected: Set<Identifier> = []
        for topic in topics {
            // A duplicated topic name gets only one entry in the response.
            guard !named.isRepeated(topic.name) || rejected.insert(topic.name).inserted else {
                continue
            }
            let before = draft.image
            let count = draft.records.count
            do throws(ControllerError) {
                guard !named.isRepeated(topic.name) else {
                    throw ControllerError(.invalidRequest, "Duplicate topic name.")
                }
                try checkName(topic.name, draft, isVisible)
                // A topic that cannot fit is rejected before its partitions are placed.
                let partitions = max(Int(topic.partitions), topic.assignments.count, 1)
                guard count + 1 + partitions <= recordsMax else { throw Self.tooManyPartitions }
                let created = try create(topic, &placer, isWithinQuota, in: &draft)
                guard draft.records.count <= recordsMax else { throw Self.tooManyPartitions }
                results.append(TopicResult(name: topic.name, outcome: .success(created)))
            } catch {
                draft.rollBack(to: before, count)
                results.append(TopicResult(name: topic.name, outcome: .failure(error)))
            }
        }
        return ControllerResult(validateOnly ? [] : draft.records, results)
    }

    /// Creates a destination topic for a cluster mirror, and returns the topic's ID.
    mutating func createMirroredTopic(_ topic: NewTopic, in draft: inout MetadataDraft)
        throws(ControllerError) -> TopicID
    {
        try checkName(topic.name, draft) { _ in true }
        var placer = ReplicaPlacer(image.undrainedBrokers, random: &random)
        return try create(topic, &placer, { _ in true }, in: &draft).id
    }

    private mutating func create(
        _ topic: NewTopic, _ placer: inout ReplicaPlacer,
        _ isWithinQuota: (Int) -> Bool, in draft: inout MetadataDraft
    ) throws(ControllerError) -> CreatedTopic {
        var configs = try checkedConfigs(topic.configs)
        let minInSync = ReplicationDefaults.minInSyncName
        // A broker sends the default of such a topic in its stored form, which a Kafka controller takes as a number.
        let requested = topic.configs.last { $0.name == minInSync }?.value
        if topic.name.hasOwnMinInSyncSetting, ReplicationDefaults.isStoredMinInSync(requested) {
            configs[minInSync] = nil
        }
        let replicas =
            try topic.assignments.isEmpty
            ? placeReplicas(topic, &placer) : checkedAssignments(topic, draft)
        // Each partition needs a record, so reject an excessive count before allocating the records.
        guard replicas.count <= recordsMax else { throw Self.tooManyPartitions }
        guard isWithinQuota(replicas.count) else { throw Self.quotaExceeded }
        let id = try topic.attachment == nil ? freshTopicID(draft) : attachedID(of: topic, draft)
        draft.append(.topic(TopicRecord(name: topic.name, topicID: id.uuid)))
        for (name, value) in configs.sorted(by: { $0.key < $1.key }) {
            draft.append(.config(ConfigRecord(.topic, topic.name, name, value)))
        }
        for (number, replicas) in replicas.enumerated() {
            try appendPartition(
                PartitionKey(id, Int32(number)), replicas,
                leaderEpoch: topic.attachment?.leaderEpoch ?? .zero, in: &draft)
        }
        if let target = targetFactor(of: topic), replicas.contains(where: { $0.count < target }) {
            draft.setTargetReplicationFactor(of: id, to: target)
        }
        if let created = draft.image.topic(id) { draft.updateDefaultMinInSync(of: created) }
        configs[minInSync] = draft.image.config(minInSync, of: ConfigResource(.topic, topic.name))
        return CreatedTopic(
            id: id, partitions: Int32(replicas.count),
            replicationFactor: Int16(clamping: replicas.first?.count ?? 0),
            configs: SettingTables.topic.filter { !$0.isInternal || configs[$0.name] != nil }
                .compactMap {
                    TopicConfiguration.resolve($0.name, overrides: configs, broker: broker)
                })
    }

    /// Returns the number of replicas that the topic gets as far as there are brokers, or nil if the request or a
    /// setting fixes the number.
    private func targetFactor(of topic: NewTopic) -> Int? {
        guard topic.assignments.isEmpty else { return nil }
        if let target = topic.targetReplicationFactor, target > 0 { return Int(target) }
        return topic.replicationFactor == -1 && !hasExplicitDefaultFactor
            ? ReplicationDefaults.factor : nil
    }

    var hasExplicitDefaultFactor: Bool { broker.fromFile["default.replication.factor"] != nil }

    static let tooManyPartitions = ControllerError(
        .policyViolation, "Excessively large number of partitions per request.")

    /// The maximum number of partitions for which one request may compute a replica placement. Partitions of topics
    /// that later fail validation count too.
    static let placementsMax = 2 * ControllerSettings.recordsMax

    static let quotaExceeded = ControllerError(
        .throttlingQuotaExceeded, "The throttling quota has been exceeded.")

    private mutating func freshTopicID(_ draft: MetadataDraft) -> TopicID {
        while true {
            let id = TopicID(UUID.random { random.next() })
            if draft.image.topic(id) == nil { return id }
        }
    }
}

// MARK: - Checks

extension Controller {
    private func checkName(
        _ name: Identifier, _ draft: MetadataDraft, _ isVisible: (Identifier) -> Bool
    ) throws(ControllerError) {
        if let validationError = TopicNameValidator.validationError(in: name) {
            throw ControllerError(.invalidTopicException, validationError)
        }
        guard name != TopicPartition.metadata.topic else {
            throw ControllerError(
                .invalidRequest, "The topic '\(name)' is reserved for cluster metadata.")
        }
        if draft.image.topicID(named: name) != nil {
            throw ControllerError(.topicAlreadyExists, "Topic '\(name)' already exists.")
        }
        guard image.deletedTopic(restoringAs: name) == nil else { throw Self.nameIsReserved(name) }
        guard let collision = draft.image.topicName(collidingWith: name) else { return }
        throw ControllerError(
            .invalidTopicException,
            isVisible(collision)
                ? "Topic '\(name)' collides with existing topic: \(collision)"
                : "Topic '\(name)' collides with an existing topic.")
    }

    private func checkedConfigs(
        _ configs: [(name: String, value: String?)]
    ) throws(ControllerError) -> [String: String] {
        let missing = configs.filter { $0.value == nil }.map(\.name).sorted()
        guard missing.isEmpty else {
            throw ControllerError(
                .invalidConfig,
                "Null value not supported for topic configs: \(missing.joined(separator: ","))")
        }
        var overrides: [String: String] = [:]
        for (name, value) in configs { overrides[name] = value }
        do throws(InvalidConfiguration) {
            return try TopicConfiguration.check(all: overrides, broker: broker)
        } catch {
            throw ControllerError(.invalidConfig, error.description)
        }
    }

    private func placeReplicas(
        _ topic: NewTopic, _ placer: inout ReplicaPlacer
    ) throws(ControllerError) -> [[BrokerID]] {
        guard topic.replicationFactor == -1 || topic.replicationFactor > 0 else {
            throw ControllerError(
                .invalidReplicationFactor,
                "Replication factor must be larger than 0, or -1 to use the default value.")
        }
        guard topic.partitions == -1 || topic.partitions > 0 else {
            throw ControllerError(
                .invalidPartitions, "Number of partitions was set to an invalid non-positive value."
            )
        }
        let partitions =
            topic.partitions == -1
            ? broker.int("num.partitions") : Int(topic.partitions)
        let fixed =
            topic.replicationFactor == -1
            ? broker.int("default.replication.factor") : Int(topic.replicationFactor)
        let available = max(placer.usable, 1)
        let factor = targetFactor(of: topic).map { min($0, available) } ?? fixed
        guard partitions <= recordsMax else { throw Self.tooManyPartitions }
        return try place(partitions, factor, &placer)
    }

    func place(
        _ partitions: Int, _ factor: Int, _ placer: inout ReplicaPlacer
    ) throws(ControllerError) -> [[BrokerID]] {
        if let validationError = placer.validationError(replicationFactor: factor) {
            throw ControllerError(
                .invalidReplicationFactor,
                "Unable to replicate the partition \(factor) time(s): \(validationError)")
        }
        guard placer.placedCount + partitions <= Self.placementsMax else {
            throw Self.tooManyPartitions
        }
        placer.placedCount += partitions
        return (0..<partitions).map { _ in placer.place(replicationFactor: factor) }
    }

    private func checkedAssignments(
        _ topic: NewTopic, _ draft: MetadataDraft
    ) throws(ControllerError) -> [[BrokerID]] {
        guard topic.replicationFactor == -1 else {
            throw ControllerError(
                .invalidRequest,
                "A manual partition assignment was specified, but replication factor was not set to -1."
            )
        }
        guard topic.partitions == -1 else {
            throw ControllerError(
                .invalidRequest,
                "A manual partition assignment was specified, but numPartitions was not set to -1.")
        }
        let sorted = topic.assignments.sorted { $0.partition < $1.partition }
        var factor: Int?
        for (index, assignment) in sorted.enumerated() {
            if index > 0, sorted[index - 1].partition == assignment.partition {
                throw ControllerError(
                    .invalidReplicaAssignment,
                    "Found multiple manual partition assignments for partition \(assignment.partition)"
                )
            }
            try checkReplicas(assignment.replicas, factor: factor, draft)
            factor = assignment.replicas.count
        }
        guard sorted.first?.partition == 0, sorted.last?.partition == Int32(sorted.count - 1) else {
            throw ControllerError(
                .invalidReplicaAssignment,
                "partitions should be a consecutive 0-based integer sequence")
        }
        return sorted.map(\.replicas)
    }

    /// Validates a manually assigned replica list. A drained broker may appear in it only if it is among the
    /// partition's `current` replicas.
    func checkReplicas(
        _ replicas: [BrokerID], factor: Int?, current: [BrokerID] = [], _ draft: MetadataDraft
    ) throws(ControllerError) {
        func rejected(_ reason: String) -> ControllerError {
            ControllerError(
                .invalidReplicaAssignment, "The manual partition assignment includes " + reason)
        }
        guard !replicas.isEmpty else { throw rejected("an empty replica list.") }
        if let broker = replicas.first(
            where: draft.image.drainedBrokers.subtracting(current).contains)
        {
            throw rejected("broker \(broker.rawValue), but that broker is drained.")
        }
        for (index, broker) in replicas.enumerated() {
            if replicas[..<index].contains(broker) {
                throw rejected("the broker \(broker.rawValue) more than once.")
            }
            if draft.image.broker(broker) == nil {
                throw rejected("broker \(broker.rawValue), but no such broker is registered.")
            }
            if draft.image.broker(broker)?.isFullyCordoned == true {
                throw rejected(
                    "broker \(broker.rawValue), but all its log directories are cordoned.")
            }
        }
        if let factor, factor != replicas.count {
            throw rejected(
                "a partition with \(replicas.count) replica(s), but this is not consistent with "
                    + "previous partitions, which have \(factor) replica(s).")
        }
    }

    /// Appends the record for a new partition. The ISR consists of the active replicas, and the first one is the
    /// leader.
    func appendPartition(
        _ key: PartitionKey, _ replicas: [BrokerID], leaderEpoch: LeaderEpoch = .zero,
        in draft: inout MetadataDraft
    ) throws(ControllerError) {
        // Passing `draft.isActive` as a method reference would copy the draft (a dozen references) per partition.
        let isr = replicas.filter { draft.isActive($0) }
        guard let leader = isr.first else {
            throw ControllerError(
                .invalidReplicaAssignment,
                "All brokers specified in the manual partition assignment for partition "
                    + "\(key.partition) are fenced or in controlled shutdown.")
        }
        var partition = PartitionImage(
            replicas: replicas, directories: replicas.map { draft.defaultDirectory(on: $0) },
            isr: isr, leader: leader)
        partition.leaderEpoch = leaderEpoch
        draft.append(.partition(partition.record(for: key)))
    }
}

extension ConfigRecord {
    init(_ kind: ConfigResourceKind, _ resource: Identifier, _ name: String, _ value: String?) {
        self.init(resourceType: kind.rawValue, resourceName: resource, name: name, value: value)
    }
}

internal import InternalRecords
internal import Metadata
public import Model

/// A request to undelete a topic.
public struct TopicUndeletion: Sendable {
    /// The ID that the deleted topic had.
    public var id: TopicID
    /// The name of the restored topic, or nil for the name that the topic had.
    public var newName: Identifier?
    /// If true, a partition without a complete copy is restored from its longest copy, or empty.
    public var allowsDataLoss: Bool

    public init(id: TopicID, newName: Identifier? = nil, allowsDataLoss: Bool = false) {
        self.id = id
        self.newName = newName
        self.allowsDataLoss = allowsDataLoss
    }
}

/// The controller's operations for undeleting a topic (docs/design/replication.md). An undeletion has two phases, so
/// that the topic never has a leader whose log is missing:
///
/// 1. The controller reserves the topic name. Each broker restores the logs that it has kept since the deletion, and
///    reports these logs to the controller.
/// 2. The controller creates the topic. The replicas with complete logs form the ISR.
extension Controller {
    /// How long the controller waits for the report of an active broker before it decides without that broker.
    static let undeletionTimeout = Duration.minutes(5)

    /// Starts to undelete a topic. Repeating the request has no further effect. `listDeletedTopics` shows the outcome.
    ///
    /// - Parameters:
    ///   - validate: Receives the old and the new name, and throws if the client may not undelete the topic that way.
    ///   - isWithinQuota: Returns whether the client's mutation quota allows that many partitions (KIP-599).
    public func undeleteTopic(
        _ request: TopicUndeletion, at date: Timestamp,
        validate: (Identifier, Identifier) throws(ControllerError) -> Void = { _, _ in },
        isWithinQuota: (Int) -> Bool = { _ in true }
    ) throws(ControllerError) -> ControllerResult<Void> {
        guard let topic = image.deletedTopic(request.id), let copies = DeletedTopicCopies(of: topic)
        else { throw Self.unknownDeletedTopic(request.id) }
        let name = request.newName ?? topic.name
        try validate(topic.name, name)
        if let earlier = topic.restore, earlier.phase != .failed {
            guard earlier.name != name else { return ControllerResult([], ()) }
            throw ControllerError(
                .invalidRequest,
                "Topic '\(topic.name)' is being undeleted or has been undeleted under another name."
            )
        }
        if let kafka = image.allBrokers.first(where: { !$0.isMartlet }) {
            throw ControllerError(
                .policyViolation,
                "Topic '\(topic.name)' was not undeleted, because broker \(kafka.id.rawValue) runs "
                    + "Apache Kafka. Undeletion requires that all brokers run Martlet.")
        }
        if name != topic.name { try checkRenaming(of: topic, copies.layout) }
        if let reason = conflict(ofRestoredName: name, copies.layout) { throw reason }
        guard image.deletedTopic(restoringAs: name) == nil else { throw Self.nameIsReserved(name) }
        let unavailable = copies.layout.partitions.indices.filter { partition in
            !copies.completeReplicas(of: partition).contains { image.broker($0)?.isActive == true }
        }
        guard unavailable.isEmpty || request.allowsDataLoss else {
            throw ControllerError(.policyViolation, failure(of: topic, copies, in: unavailable))
        }
        guard isWithinQuota(copies.layout.partitions.count) else { throw Self.quotaExceeded }
        var restore = DeletedTopicRestore()
        restore.attempt = (topic.restore?.attempt ?? 0) &+ 1
        restore.phase = .restoring
        restore.name = name
        restore.allowsDataLoss = request.allowsDataLoss
        restore.startedAtMs = date.rawValue
        var draft = draft
        draft.setRestore(restore, of: topic.id)
        return ControllerResult(draft.records, ())
    }

    /// Rejects a new name for a tiered topic, because the keys of its remote segments contain its name and its ID.
    private func checkRenaming(of topic: DeletedTopic, _ layout: DeletedTopicLayout)
        throws(ControllerError)
    {
        guard isTiered(layout) else { return }
        throw ControllerError(
            .policyViolation,
            "Topic '\(topic.name)' was not undeleted, because its remote segments are stored under "
                + "its name. Undelete a tiered topic under its own name.")
    }

    private func isTiered(_ layout: DeletedTopicLayout) -> Bool {
        let setting = layout.configs.first { $0.name == Self.remoteStorageConfig }
        return setting?.value.filter({ !$0.isWhitespace }).lowercased() == "true"
    }

    static func nameIsReserved(_ name: Identifier) -> ControllerError {
        ControllerError(.topicAlreadyExists, "Topic '\(name)' is being undeleted.")
    }

    /// Returns the reason why a restored topic cannot have this name, or nil if it can.
    private func conflict(ofRestoredName name: Identifier, _ layout: DeletedTopicLayout)
        -> ControllerError?
    {
        let advice =
            isTiered(layout)
            ? "A tiered topic needs its own name, so delete the existing topic first. That topic is then retained too."
            : "Undelete the topic under another name."
        if let reason = TopicNameValidator.validationError(in: name) {
            return ControllerError(.invalidTopicException, reason)
        }
        guard name != TopicPartition.metadata.topic else {
            return ControllerError(
                .invalidTopicException, "The topic '\(name)' is reserved for cluster metadata.")
        }
        guard image.topicID(named: name) == nil else {
            return ControllerError(
                .topicAlreadyExists,
                "A topic with the requested name already exists. A client may have created it "
                    + "automatically. \(advice)")
        }
        guard image.topicName(collidingWith: name) != nil else { return nil }
        return ControllerError(
            .invalidTopicException,
            "The requested name collides with an existing topic, because '.' and '_' are the same "
                + "in metric names. \(advice)")
    }

    /// Returns the message that explains why `partitions` cannot be restored, and what the user can do.
    private func failure(
        of topic: DeletedTopic, _ copies: DeletedTopicCopies, in partitions: [Int]
    ) -> String {
        func list(_ numbers: [Int]) -> String {
            numbers.prefix(20).map { "\($0)" }.joined(separator: ", ")
                + (numbers.count > 20 ? " and \(numbers.count - 20) more" : "")
        }
        let holders = Set(partitions.flatMap(copies.completeReplicas)).map { Int($0.rawValue) }
        let remedy =
            holders.isEmpty
            ? "The complete copies were released or lost, or are in offline log directories."
            : "Start the brokers that may have a complete copy (\(list(holders.sorted()))), and try again."
        return "Topic '\(topic.name)' was not undeleted, because no running broker has a complete "
            + "copy of these partitions: \(list(partitions)). \(remedy) To restore the records that "
            + "the running brokers have, allow data loss."
    }

    /// Creates the restored topic, or fails the attempt, once all active replicas have reported. Returns nil and
    /// appends nothing while a report is outstanding.
    func completeUndeletion(
        of topic: DeletedTopic, at date: Timestamp, in draft: inout MetadataDraft
    ) -> TimerTaskOutcome? {
        guard var restore = topic.restore, let copies = DeletedTopicCopies(of: topic) else {
            return nil
        }
        let active = copies.layout.brokers.compactMap { image.broker(BrokerID($0.brokerID)) }
            .filter(\.isActive)
        let prepared = Set(
            active.filter { broker in
                let report = copies.reports[broker.id]
                return report?.attempt == restore.attempt
                    && report?.brokerEpoch == broker.epoch.rawValue
            }.map(\.id))
        let isOverdue = date >= Timestamp(restore.startedAtMs) + Self.undeletionTimeout
        guard prepared.count == active.count || isOverdue else { return nil }
        let elections = copies.layout.partitions.indices.map {
            copies.elect(in: $0, among: prepared, allowsDataLoss: restore.allowsDataLoss)
        }
        let unavailable = elections.indices.filter { elections[$0] == nil }
        if let conflict = conflict(ofRestoredName: restore.name, copies.layout) {
            restore.failure = conflict.message ?? ""
        } else if image.topic(topic.restoredID) != nil {
            restore.failure = "A topic with the ID \(topic.restoredID) already exists."
        } else if !unavailable.isEmpty {
            restore.failure = failure(of: topic, copies, in: unavailable)
        }
        restore.phase = restore.failure.isEmpty ? .restored : .failed
        draft.setRestore(restore, of: topic.id)
        guard restore.phase == .restored else {
            return .undeletionFailed(topic.name, cause: restore.failure)
        }
        draft.createRestoredTopic(
            topic, named: restore.name, copies.layout, elections.compactMap { $0 })
        // Brokers and coordinators that are down need the state when they return.
        draft.setState(
            DeletedTopic.Key.retainedSince, to: "\(date.rawValue)",
            in: ConfigResource(deletedTopic: topic.id))
        return .undeleted(topic.name, newName: restore.name)
    }
}

extension MetadataDraft {
    /// Appends the records that create a restored topic. `elections` has one element per partition.
    fileprivate mutating func createRestoredTopic(
        _ topic: DeletedTopic, named name: Identifier, _ layout: DeletedTopicLayout,
        _ elections: [DeletedTopicCopies.Election]
    ) {
        append(.topic(TopicRecord(name: name, topicID: topic.restoredID.uuid)))
        let isMirrored = restoreMirrorState(of: topic, named: name)
        setTargetReplicationFactor(
            of: topic.restoredID, to: image.targetReplicationFactor(of: topic.id))
        for config in layout.configs {
            append(.config(ConfigRecord(.topic, name, config.name, config.value)))
        }
        // If a broker has several log directories, the controller does not know which directory holds the restored log.
        // The controller cannot simply pick an online directory, because the log may be in a directory that has gone
        // offline. So give the replicas on such a broker the placeholder directory ID `unassigned`.
        let withSeveralDirectories = Set(
            layout.brokers.filter { $0.directories.count > 1 }.map { BrokerID($0.brokerID) })
        for (index, (previous, election)) in zip(layout.partitions, elections).enumerated() {
            let replicas = previous.replicas.map { BrokerID($0) }
            let directories = replicas.map {
                withSeveralDirectories.contains($0) ? .unassigned : defaultDirectory(on: $0)
            }
            var partition = PartitionImage(
                replicas: replicas, directories: directories, isr: election.isr,
                leader: election.leader)
            // The epochs continue, because followers and consumers compare them with the epochs in the logs.
            partition.leaderEpoch =
                LeaderEpoch(max(previous.leaderEpoch, election.leaderCopy.lastEpoch)).next
            partition.partitionEpoch = PartitionEpoch(previous.partitionEpoch).next
            append(.partition(partition.record(for: PartitionKey(topic.restoredID, Int32(index)))))
            // After the undeletion, the leader must abort the transactions that were left open in its log. Store the
            // log end offset in the metadata, so that the leader can distinguish these old transactions from new
            // transactions.
            //
            // Skip a mirrored topic. Its transactions end when the source cluster's markers arrive, or at a failover.
            guard election.leaderCopy.hasOpenTransactions, !isMirrored else { continue }
            setState(
                DeletedTopic.Key.restoredEnd(of: Int32(index)),
                to: "\(election.leaderCopy.endOffset)", in: ConfigResource(deletedTopic: topic.id))
        }
    }
}

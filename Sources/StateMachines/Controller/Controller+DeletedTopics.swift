internal import Configuration
public import InternalRecords
internal import Metadata
public import Model

/// The retention of deleted topics: their listing, the brokers' reports, purging and expiry (decision 0154).
extension Controller {
    /// The maximum number of deleted topics that are retained. Beyond it, the oldest deletions expire early.
    static let deletedTopicsMax = 10_000
    /// The maximum size of the layouts that one DeleteTopics request stores: half of a metadata log batch.
    static let retainedBytesPerRequestMax = 4 << 20
    /// The interval between the checks for expired topics and for undeletions that can complete.
    static let deletedTopicsCheckInterval = Duration.seconds(1)
    /// The maximum number of incomplete partitions in the listing of one topic.
    private static let listedPartitionsMax = 100
    /// The maximum number of config records per deleted topic up to which commits of transactions are recorded.
    private static let recordsPerDeletedTopicMax = 100_000

    private var deletedTopicRetention: Duration { broker.duration("deleted.topic.retention.ms") }

    /// Appends the records that retain a topic which is about to be deleted, unless retention is off for that topic.
    ///
    /// - Parameter remainingBytes: The size that the layouts of this request may still take.
    func retain(
        _ topic: TopicImage, at date: Timestamp, remainingBytes: inout Int,
        in draft: inout MetadataDraft
    ) throws(ControllerError) {
        let resource = ConfigResource(.topic, topic.name)
        let isRetained =
            deletedTopicRetention > .zero
            && image.config("file.delete.delay.ms", of: resource) == nil
        let layout = isRetained ? draft.layout(of: topic, deletedAt: date).configValues() : []
        // The constant covers the keys and the framing of the records.
        let size = layout.reduce(0) { $0 + $1.utf8.count + 256 + topic.name.utf8.count }
        guard size <= remainingBytes else {
            throw ControllerError(
                .policyViolation,
                "Topic '\(topic.name)' was not deleted, because the request deletes more partitions "
                    + "than can be retained at once. Delete fewer topics per request, or set "
                    + "file.delete.delay.ms on the topic to delete it permanently.")
        }
        remainingBytes -= size
        // A topic that was undeleted earlier still has the state of that deletion.
        if let earlier = image.deletedTopic(owningLogsOf: topic.id) {
            draft.removeState(ofDeletedTopic: earlier.id)
        }
        guard isRetained else { return }
        let state = ConfigResource(deletedTopic: topic.id)
        draft.setState(DeletedTopic.Key.name, to: topic.name.text, in: state)
        draft.setState(DeletedTopic.Key.retainedSince, to: "\(date.rawValue)", in: state)
        draft.setState(DeletedTopic.Key.layout, toParts: layout, of: topic.id)
    }

    /// Lists the deleted topics by name, with the latest deletion of each name first.
    ///
    /// - Parameters:
    ///   - id: If given, only this topic is listed, even if it has been undeleted.
    ///   - isVisible: Returns whether the client may describe the named topic.
    public func listDeletedTopics(
        id: TopicID? = nil, isVisible: (Identifier) -> Bool = { _ in true }
    ) -> [DeletedTopicListing] {
        let topics = (id.map { [$0] } ?? image.deletedTopicIDs).compactMap {
            image.deletedTopic($0)
        }
        var listings: [DeletedTopicListing] = []
        for topic in topics
        where (id != nil || topic.restore?.phase != .restored) && isVisible(topic.name) {
            guard let copies = DeletedTopicCopies(of: topic) else { continue }
            var listing = DeletedTopicListing(
                name: topic.name, topicID: topic.id.uuid, deletedAtMs: copies.layout.deletedAtMs,
                expiresAtMs: (topic.retainedSince + deletedTopicRetention).rawValue,
                partitionCount: Int32(copies.layout.partitions.count), sizeBytes: copies.sizeBytes,
                incompletePartitions: Array(
                    copies.incompletePartitions.prefix(Self.listedPartitionsMax)))
            if let restore = topic.restore {
                listing.phaseCode = restore.phaseCode
                listing.restoredName = isVisible(restore.name) ? restore.name : ""
                listing.failure = restore.failure
            }
            listings.append(listing)
        }
        return listings.sorted { ($0.name, $1.deletedAtMs) < ($1.name, $0.deletedAtMs) }
    }

    /// Ends the retention of a deleted topic, so that the brokers release its logs.
    ///
    /// - Parameter isAllowed: Returns whether the client is authorized to delete the named topic.
    public func purgeDeletedTopic(
        _ id: TopicID, isAllowed: (Identifier) -> Bool = { _ in true }
    ) throws(ControllerError) -> ControllerResult<Void> {
        guard let topic = image.deletedTopic(id) else { throw Self.unknownDeletedTopic(id) }
        guard isAllowed(topic.name) else {
            throw ControllerError(
                .topicAuthorizationFailed, "Purging a topic requires the DELETE permission on it.")
        }
        guard topic.restore?.phase != .restoring, topic.restore?.phase != .restored else {
            throw ControllerError(
                .invalidRequest,
                "Topic '\(topic.name)' was not purged, because it is being undeleted or has been undeleted."
            )
        }
        var draft = draft
        draft.removeState(ofDeletedTopic: id)
        return ControllerResult(draft.records, ())
    }

    /// Returns the error for a topic that is not retained. Clients do not retry its code.
    static func unknownDeletedTopic(_ id: TopicID) -> ControllerError {
        ControllerError(
            .resourceNotFound,
            "No deleted topic with ID \(id) is retained. It may have expired or been purged.")
    }

    /// Stores a broker's report about its copies of deleted topics, and about transactions that wrote to those topics.
    public func reportDeletedTopics(
        _ report: DeletedTopicReport, by broker: BrokerID, epoch: BrokerEpoch
    ) throws(ControllerError) -> ControllerResult<Void> {
        let registration = try validatedRegistration(broker, epoch)
        var draft = draft
        for copies in report.topics { store(copies, of: registration, in: &draft) }
        for commit in report.commits {
            let resource = ConfigResource(deletedTopic: TopicID(commit.topicID))
            guard let topic = image.deletedTopic(TopicID(commit.topicID)),
                topic.restore?.phase != .restored,
                draft.image.config(of: resource).count < Self.recordsPerDeletedTopicMax
            else { continue }
            let key = DeletedTopic.Key.commit(of: ProducerID(commit.producerID))
            draft.setState(key, to: "true", in: resource)
        }
        return ControllerResult(draft.records, ())
    }

    private func store(
        _ reported: DeletedTopicReport.TopicCopies, of broker: BrokerRegistration,
        in draft: inout MetadataDraft
    ) {
        guard let topic = image.deletedTopic(TopicID(reported.topicID)),
            topic.restore?.phase != .restored,
            let replica = topic.layout()?.brokers.first(where: { $0.brokerID == broker.id.rawValue }
            )
        else { return }
        // A report that belongs to an earlier phase is outdated. The broker sends another report.
        let attempt = topic.attemptInProgress?.number ?? 0
        guard reported.attempt == attempt else { return }
        var copies = reported.merged(with: topic.copies(of: broker.id))
        if !replica.directories.allSatisfy({ broker.hasRegistered(DirectoryID($0)) }) {
            // A disk was replaced, so a log without files may have had records.
            for index in copies.partitions.indices where copies.partitions[index].endOffset == 0 {
                copies.partitions[index].endOffset = DeletedTopicReport.PartitionCopy.gone
            }
        }
        draft.setState(
            DeletedTopic.Key.copies(of: broker.id),
            toParts: DeletedTopicReport(topics: [copies]).configValues(), of: topic.id)
        guard attempt == 0, let updated = draft.image.deletedTopic(topic.id),
            DeletedTopicCopies(of: updated)?.areAllGone == true
        else { return }
        draft.removeState(ofDeletedTopic: topic.id)
    }

    /// The timer task that completes one undeletion, or else removes the state of expired topics.
    mutating func checkDeletedTopics(
        now: Instant, date: Timestamp
    ) -> ControllerResult<TimerTaskOutcome> {
        // Appending a change of this state makes the timer fire again at once.
        active?.timers.deletedTopics =
            image.hasDeletedTopics ? now + Self.deletedTopicsCheckInterval : nil
        var draft = draft
        for topic in image.restoringTopics {
            if let outcome = completeUndeletion(of: topic, at: date, in: &draft) {
                return ControllerResult(draft.records, outcome)
            }
        }
        let retention = deletedTopicRetention
        guard let queue = active?.deletedTopics else { return ControllerResult([], .nothing) }
        let isHeld = image.deletionHold.coversAllNodes
        var count = 0
        for entry in queue.oldestFirst {
            let isExpired = !isHeld && (entry.retainedSince.map { date >= $0 + retention } ?? true)
            guard isExpired || queue.count - count > Self.deletedTopicsMax,
                draft.records.count < ControllerSettings.electionsMax
            else { break }
            draft.removeState(ofDeletedTopic: entry.id)
            count += 1
        }
        return ControllerResult(
            draft.records, count == 0 ? .nothing : .deletedTopicsExpired(count: count))
    }
}

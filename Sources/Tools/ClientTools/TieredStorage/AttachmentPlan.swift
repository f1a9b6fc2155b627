internal import Model
internal import RemoteStorage
internal import TieredBucket
internal import ToolKit

/// The plan of `martlet tiered-storage attach`: the topics to recreate from the segments in a bucket, and any problems
/// that prevent the command from proceeding.
struct AttachmentPlan {
    private(set) var attachments: [TopicAttachment] = []
    /// The lines of output that list the offsets of each partition and the skipped topics.
    private(set) var report: [String] = []
    /// A description of each problem that stops `martlet tiered-storage attach`, with its remedy. If there is any such
    /// problem, the command recreates no topic.
    private(set) var obstacles: [String] = []

    /// Plans which of the topics in the bucket (`stored`) are recreated in the cluster.
    ///
    /// - Parameters:
    ///   - existing: The topics that the cluster already has.
    ///   - acceptsLoss: True to recreate a topic even if it has damaged or missing segments.
    init(_ stored: [StoredTopic], existing: [(name: Identifier, id: TopicID)], acceptsLoss: Bool) {
        let existingIDs = Dictionary(existing.map { ($0.name, $0.id) }) { first, _ in first }
        for topic in stored {
            guard existingIDs[topic.name] != topic.id else {
                report.append("\(topic.label): skipped, because the cluster already has this topic")
                continue
            }
            var attachment = TopicAttachment(
                name: topic.name, id: topic.id,
                partitions: topic.partitions { !$0.listed.isDeleted })
            attachment.partitionCountMin = topic.partitionCount
            report += attachment.summary + attachment.gaps
            if !topic.conflicts.isEmpty {
                obstacles.append(
                    "\(topic.label) has the records of two clusters. Move one cluster's objects out of the bucket, "
                        + "or select other topics with --topic.")
            } else if !acceptsLoss,
                !topic.damage.isEmpty || !attachment.gaps.isEmpty || topic.lacksManifests
            {
                obstacles.append(
                    "\(topic.label) has damaged or missing segments. Restore their objects, select other topics "
                        + "with --topic, or pass --accept-loss.")
            }
            if attachment.partitions.isEmpty {
                report.append(
                    "\(topic.label): skipped, because it has no intact segment that is not deleted")
            } else if existingIDs[topic.name] != nil {
                obstacles.append(
                    "\(topic.label) has the name of another topic of the cluster. Delete that topic, or select "
                        + "other topics with --topic.")
            } else if let other = attachments.first(where: { $0.name == topic.name }) {
                obstacles.append(
                    "The bucket has the topic \(topic.name) with the IDs \(other.id) and \(topic.id), because the "
                        + "topic was created again. Select the topics with --topic-id.")
            } else {
                attachments.append(attachment)
            }
        }
    }
}

extension Bucket {
    /// Checks the leader epochs and the producer state in the last remote segment of each partition, without
    /// downloading records. Returns one message for each damaged segment.
    ///
    /// A partition that is recreated from the bucket needs this data to continue its log. If the data is damaged, the
    /// partition never gets a leader.
    func findDamageInLastSegments(of topic: StoredTopic) async throws(ToolFailure) -> [String] {
        var damage: [String] = []
        for (_, segments) in topic.partitions(where: { !$0.listed.isDeleted }) {
            guard let last = StoredTopic.newest(among: segments) else { continue }
            do throws(RemoteStorageError) {
                try await perform {
                    $0.verifyEndState(
                        of: last.metadata, at: RemoteSegment(name: last.listed.name), completion: $1
                    )
                }
            } catch {
                guard error.isDamage else {
                    throw .failed("The bucket cannot be read: \(error.description)")
                }
                damage.append(
                    "\(error.description) The partition cannot continue until you restore or remove the objects of "
                        + "that segment.")
            }
        }
        return damage
    }
}

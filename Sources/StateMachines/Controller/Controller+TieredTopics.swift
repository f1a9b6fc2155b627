internal import InternalRecords
internal import Metadata
internal import Model

/// The controller's operations for deleting and for *attaching* tiered topics. To attach a topic is to create the topic
/// from segments that already exist in remote storage (docs/design/tiered-storage.md).
extension Controller {
    /// The highest initial leader epoch of a topic that is created from existing remote segments. The limit leaves
    /// enough epochs for later elections.
    private static let attachedEpochMax = LeaderEpoch(Int32.max / 2)

    /// Stores in the metadata which of the `deleted` topics may have remote segments. A broker can then delete these
    /// remote segments even if the broker has missed the deletion of the topic (docs/design/tiered-storage.md).
    func recordDeletedTieredTopics(among deleted: [TopicID], in draft: inout MetadataDraft) {
        let tiered = deleted.filter { id in
            guard let name = image.topic(id)?.name else { return false }
            return ["remote.storage.enable", "remote.log.delete.on.disable"].contains {
                image.canonicalConfig($0, of: ConfigResource(.topic, name)) == "true"
            }
        }.map(\.description)
        guard !tiered.isEmpty else { return }
        for (name, value) in DeletedTieredTopics.changes(adding: tiered, to: image) {
            draft.append(.config(ConfigRecord(.broker, "", name, value)))
        }
    }

    /// Returns the topic ID that the request specifies for a new topic whose records already exist in tiered storage.
    /// Throws if the ID is invalid, or if the cluster has already used it.
    func attachedID(of topic: NewTopic, _ draft: MetadataDraft) throws(ControllerError) -> TopicID {
        // Reject a topic ID whose upper 64 bits are zero, because that range contains the IDs that Kafka reserves.
        guard let (id, epoch) = topic.attachment, id.uuid.high != 0, epoch > .zero,
            epoch <= Self.attachedEpochMax
        else {
            throw ControllerError(
                .invalidRequest, "The ID or the leader epoch of the attached topic is invalid.")
        }
        guard draft.image.topic(id) == nil, image.deletedTopic(id) == nil,
            !DeletedTieredTopics.ids(in: image).contains(id.description)
        else {
            throw ControllerError(
                .invalidRequest,
                "The topic ID \(id) belongs to an existing or a deleted topic of this cluster.")
        }
        return id
    }
}

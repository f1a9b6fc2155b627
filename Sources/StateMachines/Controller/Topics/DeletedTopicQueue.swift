internal import InternalRecords
internal import Metadata
internal import Model

/// The deleted topics that can expire, in the order in which their retention began. A topic cannot expire while it is
/// being restored. The active controller updates the queue with each change of a deleted topic's state.
struct DeletedTopicQueue: Sendable {
    struct Entry: OrderedKey {
        let id: TopicID
        /// The start of the retention, or nil if the topic's state is incomplete. Such a topic expires first.
        let retainedSince: Timestamp?

        static func isOrdered(_ a: Self, before b: Self) -> Bool {
            guard a.retainedSince != b.retainedSince else {
                return TopicID.isOrdered(a.id, before: b.id)
            }
            return a.retainedSince?.rawValue ?? .min < b.retainedSince?.rawValue ?? .min
        }
    }

    private var ordered = PersistentMap<Entry, TopicID>()
    private var entries: [TopicID: Entry] = [:]

    init(_ image: MetadataImage) {
        for id in image.deletedTopicIDs { update(id, from: image) }
    }

    var count: Int { entries.count }
    var oldestFirst: some Sequence<Entry> { ordered.lazy.map(\.key) }

    mutating func update(_ id: TopicID, from image: MetadataImage) {
        if let old = entries.removeValue(forKey: id) { ordered.remove(old) }
        let topic = image.deletedTopic(id)
        guard !image.config(of: ConfigResource(deletedTopic: id)).isEmpty,
            topic?.restore?.phase != .restoring
        else { return }
        let entry = Entry(id: id, retainedSince: topic?.retainedSince)
        (entries[id], ordered[entry]) = (entry, id)
    }
}

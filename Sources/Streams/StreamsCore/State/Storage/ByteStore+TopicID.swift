// For speed, the Swift compiler must specialize this module's generic code, and it does so only if `Model` is imported
// publicly. The `@usableFromInline` property below uses a type of `Model`, so that the import has to stay public
// (docs/design/streams.md).
public import Model

extension ByteStore {
    /// The ID of the topic from which the store was restored, or zero if it is not known. Offsets alone cannot show
    /// that a changelog was deleted and created again. The next commit persists the ID.
    @usableFromInline package var changelogTopicID: UUID {
        get { metadata.topicID }
        set { metadata.topicID = newValue }
    }
}

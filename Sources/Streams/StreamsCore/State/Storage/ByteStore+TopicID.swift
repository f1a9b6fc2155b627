// This import must stay public for performance: otherwise the Swift compiler does not specialize this module's generic
// code (docs/design/streams.md). The `@usableFromInline` property below exposes a type from `Model`, which forces the
// import to be public.
public import Model

extension ByteStore {
    /// The ID of the topic from which the store was restored, or zero if it is not known. Offsets alone cannot show
    /// that a changelog was deleted and created again. The next commit persists the ID.
    @usableFromInline package var changelogTopicID: UUID {
        get { metadata.topicID }
        set { metadata.topicID = newValue }
    }
}

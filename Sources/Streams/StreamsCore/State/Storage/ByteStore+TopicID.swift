// Keep this import public for performance. With a `package import`, the Swift compiler would not specialize this
// module's generic code (docs/design/streams.md). The `@usableFromInline` property below uses a type from `Model`, so
// the compiler enforces that the import stays public.
public import Model

extension ByteStore {
    /// The ID of the topic from which the store was restored, or zero if it is not known. Offsets alone cannot show
    /// that a changelog was deleted and created again. The next commit persists the ID.
    @usableFromInline package var changelogTopicID: UUID {
        get { metadata.topicID }
        set { metadata.topicID = newValue }
    }
}

// The compiler specializes generic code only if the module `Model` is imported publicly. The `@usableFromInline`
// attribute below keeps this import public (docs/design/streams.md).
public import Model

extension ByteStore {
    /// The ID of the topic from which the store was restored, or zero if it is not known. Offsets alone cannot show
    /// that a changelog was deleted and created again. The next commit persists the ID.
    @usableFromInline package var changelogTopicID: UUID {
        get { metadata.topicID }
        set { metadata.topicID = newValue }
    }
}

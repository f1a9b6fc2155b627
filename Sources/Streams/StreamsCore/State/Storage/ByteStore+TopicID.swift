// The compiler specializes generics only if Model is a public import, which needs `@usableFromInline`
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

internal import Metadata
internal import Model

/// An index of the topic names that could collide in metric names, where `.` is written as `_`. It is built once per
/// request, and only if a requested name contains one of those characters.
struct TopicNameCollisionIndex {
    private var byNormalized: [[UInt8]: Identifier]?

    /// Returns the existing topic whose name collides with `name` in metric names, where `.` is written as `_`.
    mutating func collision(of name: Identifier, in image: MetadataImage) -> Identifier? {
        guard TopicNameValidator.mayCollide(name) else { return nil }
        var names = byNormalized ?? [:]
        if byNormalized == nil {
            image.forEachTopic { topic in
                guard TopicNameValidator.mayCollide(topic.name) else { return }
                names[TopicNameValidator.normalized(topic.name)] = topic.name
            }
        }
        byNormalized = names
        return names[TopicNameValidator.normalized(name)]
    }

    /// Adds a newly created topic to the index.
    mutating func add(_ name: Identifier) {
        guard TopicNameValidator.mayCollide(name) else { return }
        byNormalized?[TopicNameValidator.normalized(name)] = name
    }
}

package import Metadata
package import ServerCore

extension ShardContext {
    /// Returns the topic that a request refers to by name or ID, or nil if it does not exist.
    package func topic(_ reference: TopicReference) -> TopicImage? {
        switch reference {
        case .id(let id): image.topic(id)
        case .name(let name): image.topic(named: name)
        }
    }
}

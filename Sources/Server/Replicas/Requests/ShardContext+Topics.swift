package import Metadata
package import Model
package import ServerCore

extension ShardContext {
    /// Returns the topic that a request refers to by name or ID, or nil if it does not exist.
    package func topic(_ reference: TopicReference) -> TopicImage? {
        switch reference {
        case .id(let id): image.topic(id)
        case .name(let name): image.topic(named: name)
        }
    }

    /// Returns the ID of the topic that a request refers to, or nil if the topic does not exist.
    package func topicID(of reference: TopicReference) -> TopicID? {
        switch reference {
        case .id(let id): image.topic(id)?.id
        case .name(let name): topicID(named: name)
        }
    }

    /// Returns the name of the topic that a request refers to, or nil if the topic does not exist.
    func topicName(of reference: TopicReference) -> Identifier? {
        switch reference {
        case .id(let id): image.topic(id)?.name
        case .name(let name): topicID(named: name) == nil ? nil : name
        }
    }
}

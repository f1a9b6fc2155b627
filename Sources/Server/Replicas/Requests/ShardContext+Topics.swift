package import Metadata
package import ServerCore

extension ShardContext {
    /// The topic that a request names.
    package func topic(_ reference: TopicReference) -> TopicImage? {
        switch reference {
        case .id(let id): image.topic(id)
        case .name(let name): image.topic(named: name)
        }
    }
}

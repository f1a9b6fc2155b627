internal import ClientRuntime
internal import Diagnostics
internal import Model
internal import TextFormats

/// The API routes for deleted topics. The controller checks the user's ACLs.
extension APICall {
    /// The maximum time that a request waits for a topic to be restored. The restore continues after a timeout.
    private static let undeletionWaitMax = Duration.seconds(25)

    func listDeletedTopics() async throws -> JSONValue {
        let deleted = try await admin.listDeletedTopics()
        let remoteSizes = await view.reader.remoteSizes(ofDeletedTopics: deleted.map(\.id))
        let permissions = try await Permissions.onTopics(
            Set(deleted.map(\.name)).sorted(), using: admin)
        let topics = deleted.map { topic in
            object([
                "name": topic.name, "id": topic.id.description, "deletedAt": topic.deletedAt,
                "expiresAt": topic.expiresAt, "partitions": topic.partitionCount,
                "size": topic.size, "remoteSize": remoteSizes[topic.id],
                "incompletePartitions": topic.incompletePartitions,
                "restoring": topic.isRestoring,
                "permissions": permissions[topic.name]?.operationNames ?? [],
            ])
        }
        return object(["topics": topics])
    }

    func undeleteTopic() async throws {
        let newName = try parameters.optionalName("newName")
        let allowsDataLoss = try parameters.choice(
            "incomplete", ["refuse": false, "restore": true], default: false)
        try await admin.undeleteTopic(
            id: try await selectedDeletedTopic().id, as: newName, allowsDataLoss: allowsDataLoss,
            within: Self.undeletionWaitMax)
    }

    func purgeDeletedTopic() async throws {
        try await admin.purgeDeletedTopic(id: try await selectedDeletedTopic().id)
    }

    /// Returns the deletion that the parameters `name` and `id` select. Without `id`, the latest deletion is selected.
    private func selectedDeletedTopic() async throws -> DeletedTopicDescription {
        let (name, id) = (try parameters.name("name"), try parameters.optionalName("id"))
        let topic = try await admin.listDeletedTopics().first { topic in
            topic.name == name && (id == nil || id?.text == topic.id.description)
        }
        guard let topic else {
            throw APIError(.notFound, "No deleted topic named \(name) is retained.")
        }
        return topic
    }
}

internal import ClientCore
internal import ClientRuntime
internal import Model
internal import Wire
internal import WireMessages

/// The operations that a user may perform on one resource, from an authorized-operations field (KIP-430).
struct Permissions: Hashable, Sendable {
    /// The operations that the console's pages need, with their names in the API.
    private static let names: KeyValuePairs<AclOperation, String> = [
        .read: "READ", .write: "WRITE", .create: "CREATE", .delete: "DELETE", .alter: "ALTER",
        .describe: "DESCRIBE", .describeConfigs: "DESCRIBE_CONFIGS", .alterConfigs: "ALTER_CONFIGS",
    ]

    /// Bit n stands for the ACL operation with code n.
    var bits: Int32 = 0

    func allows(_ operation: AclOperation) -> Bool { bits & (1 << Int32(operation.rawValue)) != 0 }

    func union(_ other: Permissions) -> Permissions { Permissions(bits: bits | other.bits) }

    /// The names of the allowed operations.
    var operationNames: [String] { Self.names.filter { allows($0.key) }.map(\.value) }

    /// Loads the user's current permissions on topics, which need not exist.
    static func onTopics(_ names: [Identifier], using admin: Admin) async throws(ClientError)
        -> [Identifier: Permissions]
    {
        guard !names.isEmpty else { return [:] }
        var request = MetadataRequest(names: names)
        request.includeTopicAuthorizedOperations = true
        var permissions: [Identifier: Permissions] = [:]
        for topic in try await admin.send(request).message.topics {
            guard let name = topic.name else { continue }
            permissions[name] = Permissions(bits: topic.topicAuthorizedOperations)
        }
        return permissions
    }
}

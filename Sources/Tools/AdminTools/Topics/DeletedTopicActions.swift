internal import ClientRuntime
internal import Diagnostics
internal import Model
internal import TextFormats
internal import ToolKit

/// The actions of `martlet topics` on deleted topics: `--list --deleted`, `--describe --deleted`, `--undelete` and
/// `--purge`. Kafka's tool has none of them.
enum DeletedTopicActions {
    /// Validates the flags that select the topic of `--undelete` or `--purge`.
    static func check(_ arguments: Arguments) throws(ToolFailure) {
        guard arguments.has("topic") || arguments.has("topic-id") else {
            throw .usage("Missing required argument \"[topic]\" or \"[topic-id]\"")
        }
        _ = try topicID(arguments)
    }

    /// Prints the names of the deleted topics, or a table of the deletions if `isDetailed` is true.
    static func list(
        _ arguments: Arguments, _ admin: Admin, _ host: ToolContext, isDetailed: Bool
    ) async throws(ToolFailure) {
        var pattern: TopicPattern?
        if let text = arguments.value("topic") { pattern = try TopicPattern(text) }
        let id = try topicID(arguments)
        let topics = try await deletedTopics(admin).filter { topic in
            (pattern?.matches(topic.name.text) ?? true) && (id == nil || topic.id == id)
        }
        guard arguments.isJSON || isDetailed else {
            let names = Set(topics.map(\.name)).sorted().map(\.text)
            return host.output.line(names.joined(separator: "\n"))
        }
        let remoteSizes = await admin.remoteSizes(ofDeletedTopics: topics.map(\.id))
        if arguments.isJSON {
            host.output.json(["topics": topics.map { json($0, remoteSize: remoteSizes[$0.id]) }])
        } else {
            for line in table(topics, remoteSizes: remoteSizes) { host.output.line(line) }
        }
    }

    /// Undeletes the latest deletion of a name, or the deletion with the given topic ID.
    static func undelete(
        _ arguments: Arguments, _ admin: Admin, _ host: ToolContext
    ) async throws(ToolFailure) {
        let topics = try await selectedTopics(arguments, admin)
        // A repeated command waits for the undeletion that an interrupted command has started.
        let topic = topics.first(where: \.isRestoring) ?? topics[0]
        let newName = arguments.identifier("as")
        do {
            try await admin.undeleteTopic(
                id: topic.id, as: newName, allowsDataLoss: arguments.has("allow-data-loss"))
        } catch {
            // The controller's messages name no flags, because other clients show the messages too.
            let hint =
                switch error {
                case .rejected(_, let message?) where message.hasSuffix("topic under another name."):
                    " To choose the name, use --as."
                case .rejected(.policyViolation, let message?)
                where message.hasSuffix("allow data loss."):
                    " To do that, add --allow-data-loss."
                default: ""
                }
            throw .failed(error.description + hint)
        }
        let suffix = newName.flatMap { $0 == topic.name ? nil : " as \($0)" } ?? ""
        host.output.line("Undeleted topic \(topic.name)\(suffix).")
        guard topics.count > 1 else { return }
        host.output.line(
            "This name was deleted \(topics.count) times, and the deletion with topic ID \(topic.id) was "
                + "undone. To restore another deletion, find its ID with --describe --deleted, and pass --topic-id."
        )
    }

    /// Purges all deletions of a name, or the deletion with the given topic ID.
    static func purge(
        _ arguments: Arguments, _ admin: Admin, _ host: ToolContext
    ) async throws(ToolFailure) {
        for topic in try await selectedTopics(arguments, admin) {
            try await requireSuccess(await admin.purgeDeletedTopic(id: topic.id))
            host.output.line("Purged deleted topic \(topic.name) with topic ID \(topic.id).")
        }
    }

    private static func topicID(_ arguments: Arguments) throws(ToolFailure) -> TopicID? {
        guard let text = arguments.value("topic-id") else { return nil }
        guard let id = UUID(text) else { throw .usage("'\(text)' is not a topic ID.") }
        return TopicID(id)
    }

    private static func deletedTopics(
        _ admin: Admin
    ) async throws(ToolFailure) -> [DeletedTopicDescription] {
        try await requireSuccess(await admin.listDeletedTopics())
    }

    /// Returns the deletions that `--topic` and `--topic-id` select, the latest first. Throws if there is none.
    private static func selectedTopics(
        _ arguments: Arguments, _ admin: Admin
    ) async throws(ToolFailure) -> [DeletedTopicDescription] {
        let (name, id) = (arguments.identifier("topic"), try topicID(arguments))
        let topics = try await deletedTopics(admin).filter { topic in
            (name == nil || topic.name == name) && (id == nil || topic.id == id)
        }
        guard topics.isEmpty else { return topics }
        let subject = id.map { "with topic ID \($0)" } ?? "named '\(name ?? "")'"
        throw .failed(
            "No deleted topic \(subject) is retained, or you may not describe it. A deleted topic is "
                + "released after deleted.topic.retention.ms, when it is purged, when the disks run "
                + "low, or if it sets file.delete.delay.ms. Use --list --deleted to see the deleted topics."
        )
    }

    private static func table(_ topics: [DeletedTopicDescription], remoteSizes: [TopicID: Int64])
        -> [String]
    {
        let header = [
            "TOPIC", "TOPIC-ID", "DELETED-UTC", "EXPIRES-UTC", "PARTITIONS", "BYTES",
            "REMOTE-BYTES", "STATE",
        ]
        let rows =
            [header]
            + topics.map { topic in
                [
                    topic.name.text, topic.id.description, TimestampFormat.minute(topic.deletedAt),
                    TimestampFormat.minute(topic.expiresAt), "\(topic.partitionCount)",
                    "\(topic.size)", remoteSizes[topic.id]?.description ?? "N/A", state(of: topic),
                ]
            }
        let widths = header.indices.dropLast().map { column in
            TextTable.width(rows.map { $0[column] }, least: 0) + 1
        }
        return TextTable.lines(rows, widths: widths)
    }

    private static func state(of topic: DeletedTopicDescription) -> String {
        if topic.isRestoring { return "restoring" }
        guard !topic.incompletePartitions.isEmpty else { return "retained" }
        let partitions = topic.incompletePartitions.map { "\($0)" }.joined(separator: ",")
        return "incomplete (partitions \(partitions))"
    }

    private static func json(_ topic: DeletedTopicDescription, remoteSize: Int64?) -> JSONValue {
        [
            "name": topic.name, "topicId": topic.id, "deletedAt": topic.deletedAt,
            "expiresAt": topic.expiresAt, "partitionCount": topic.partitionCount,
            "size": topic.size, "remoteSize": remoteSize,
            "incompletePartitions": topic.incompletePartitions,
            "isRestoring": topic.isRestoring,
        ]
    }
}

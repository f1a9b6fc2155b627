internal import ClientRuntime
internal import Model
internal import ToolKit

/// The `--create`, `--alter` and `--delete` actions of `kafka-topics`.
enum TopicActions {
    /// Builds the topic specification from the flags.
    static func topic(_ arguments: Arguments) throws(ToolFailure) -> NewTopic {
        var topic = NewTopic(name: try arguments.requiredIdentifier("topic"))
        topic.partitionCount = try partitionCount(arguments)
        topic.replicationFactor = try arguments.number(
            "replication-factor", in: 1...Int64(Int16.max)
        ).map { Int16($0) }
        if let text = arguments.value("replica-assignment") {
            topic.assignment = try assignment(text)
        }
        topic.configs = try arguments.values("config").map(setting)
        return topic
    }

    private static func partitionCount(_ arguments: Arguments) throws(ToolFailure) -> Int32? {
        try arguments.number("partitions", in: 1...Int64(Int32.max)).map { Int32($0) }
    }

    static func create(
        _ arguments: Arguments, _ admin: Admin, _ host: ToolContext
    ) async throws(ToolFailure) {
        let wanted = try topic(arguments)
        let name = wanted.name
        if name.text.contains(".") || name.text.contains("_") {
            host.output.line(
                "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore "
                    + "('_') could collide. To avoid issues it is best to use either, but not both."
            )
        }
        do {
            try await admin.createTopics([wanted])
            host.output.line("Created topic \(name).")
        } catch {
            guard case .rejected(.topicAlreadyExists, let message) = error else {
                throw ToolFailure(error)
            }
            if arguments.has("if-not-exists") { return }
            throw .failed(message ?? "Topic '\(name)' already exists.")
        }
    }

    private static func setting(_ text: String) throws(ToolFailure) -> ConfigSetting {
        guard let mark = text.firstIndex(of: "="), mark > text.startIndex else {
            throw .failed(
                "requirement failed: Invalid topic config: all configs to be added must "
                    + "be in the format \"key=val\".")
        }
        return ConfigSetting(
            String(text[..<mark].filter { !$0.isWhitespace }),
            String(text[text.index(after: mark)...]))
    }

    /// Parses `--replica-assignment`, such as `0:1,1:2`. Commas separate partitions, and colons separate brokers.
    static func assignment(_ text: String) throws(ToolFailure) -> [[BrokerID]] {
        var partitions: [[BrokerID]] = []
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            var brokers: [BrokerID] = []
            for word in part.split(separator: ":", omittingEmptySubsequences: false) {
                guard let id = Int32(word.filter { !$0.isWhitespace }), id >= 0 else {
                    throw .failed("'\(word)' in replica assignment is not a broker id")
                }
                guard !brokers.contains(BrokerID(id)) else {
                    throw .failed(
                        "Partition replica lists may not contain duplicate entries: \(id)")
                }
                brokers.append(BrokerID(id))
            }
            if let first = partitions.first, first.count != brokers.count {
                throw .failed(
                    "Partition \(partitions.count) has different replication factor: \(part)")
            }
            partitions.append(brokers)
        }
        return partitions
    }

    /// Returns the topics to alter or delete, and prints the topics that a pattern has selected. Throws if no topic
    /// matches, unless `--if-exists` is given.
    private static func selectedTopics(
        _ arguments: Arguments, _ admin: Admin, _ output: ToolOutput
    ) async throws(ToolFailure) -> [TopicDescription] {
        let text = try arguments.required("topic")
        let pattern = try TopicPattern(changing: text)
        let topics = try await requireSuccess(await admin.listTopics())
            .filter { pattern.matches($0.name.text) }
        if topics.isEmpty, !arguments.has("if-exists") {
            throw .failed("Topic '\(text)' does not exist as expected")
        }
        if topics.contains(where: { $0.name.text != text }) {
            let names = topics.map(\.name).joined(separator: ", ")
            let message = "The pattern selects \(topics.count) topic(s): \(names)"
            arguments.isJSON ? output.error(message) : output.line(message)
            output.flush()
        }
        return topics
    }

    static func delete(
        _ arguments: Arguments, _ admin: Admin, _ host: ToolContext
    ) async throws(ToolFailure) {
        let topics = try await selectedTopics(arguments, admin, host.output)
        guard !topics.isEmpty else { return }
        try await requireSuccess(await admin.deleteTopics(topics.map(\.name)))
    }

    static func alter(
        _ arguments: Arguments, _ admin: Admin, _ host: ToolContext
    ) async throws(ToolFailure) {
        guard let count = try partitionCount(arguments) else {
            return try await changeReplicationFactor(arguments, admin, host)
        }
        var placed: [[BrokerID]]?
        if let text = arguments.value("replica-assignment") { placed = try assignment(text) }
        // The assignment lists all partitions, but existing partitions keep their replicas.
        let topics = try await selectedTopics(arguments, admin, host.output).map { topic in
            (topic.name, placed.map { Array($0.dropFirst(topic.partitions.count)) })
        }
        guard !topics.isEmpty else { return }
        try await requireSuccess(await admin.createPartitions(of: topics, count: count))
    }

    private static func changeReplicationFactor(
        _ arguments: Arguments, _ admin: Admin, _ host: ToolContext
    ) async throws(ToolFailure) {
        let topics = try await selectedTopics(arguments, admin, host.output)
        guard !topics.isEmpty else { return }
        let factor = arguments.has("cancel") ? nil : try topic(arguments).replicationFactor
        var command = try await BalancerCommand(arguments, admin, host.output)
        try await command.run(
            .replicationFactor(Set(topics.map(\.id)), factor: factor.map { Int($0) }))
    }
}

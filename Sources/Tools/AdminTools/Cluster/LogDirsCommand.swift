internal import ClientRuntime
internal import Diagnostics
internal import Model
internal import TextFormats
package import ToolKit

/// The `kafka-log-dirs` tool, which describes the log directories of brokers and the replicas in them.
package enum LogDirsCommand: Tool {
    package static let name = "log-dirs"
    package static let summary = "Show the log directories of brokers and the size of each replica."
    package static let flags = [
        Flag.bootstrapServerFlag(),
        Flag.commandConfig, Flag.zookeeper,
        Flag("describe", "Describe the log directories of the brokers."),
        Flag.json(with: "--describe"),
        Flag("broker-list", .value("ids"), "The broker ids to query, such as 1,2. Default: all."),
        Flag("topic-list", .value("names"), "The topics to show, such as a,b. Default: all."),
    ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        guard arguments.has("describe") else {
            throw .usage("Missing required argument \"[describe]\"")
        }
        let topics = Set(splitOnCommas(arguments.value("topic-list")).map(Identifier.init))
        let wanted = try brokers(arguments.value("broker-list"), of: "broker-list")
        let admin = try await host.admin(arguments)
        let known = try await requireSuccess(await admin.describeCluster().nodes.map(\.id))
        let missing = wanted.filter { !known.contains($0) }
        guard missing.isEmpty else {
            throw .failed(
                "ERROR: The given brokers do not exist from --broker-list: \(list(missing)). "
                    + "Current existent brokers: \(list(known))")
        }
        let queried = wanted.isEmpty ? known : wanted
        if !arguments.isJSON {
            host.output.line("Querying brokers for log directories information")
        }
        var found: [(BrokerID, [LogDirectoryDescription])] = []
        let results = await concurrently(Array(queried)) { broker throws(ClientError) in
            try await admin.describeLogDirectories(of: broker)
        }
        for (broker, result) in results {
            found.append((broker, try await requireSuccess(try result.get())))
        }
        await admin.close()
        if arguments.isJSON {
            host.output.json(document(found, topics: topics))
            return ExitCode.success
        }
        host.output.line("Received log directory information from brokers \(list(queried))")
        host.output.line(json(found, topics: topics))
        return ExitCode.success
    }

    /// Returns the log directories as a `--json` document. Unlike Kafka's format it has volume sizes and separate topic
    /// and partition fields.
    private static func document(
        _ brokers: [(BrokerID, [LogDirectoryDescription])], topics: Set<Identifier>
    ) -> JSONValue {
        func describe(_ directory: LogDirectoryDescription) -> JSONValue {
            let replicas = directory.replicas.filter {
                topics.isEmpty || topics.contains($0.partition.topic)
            }
            let error: String? = directory.error == .none ? nil : directory.error.name
            return [
                "path": directory.path, "error": error, "totalBytes": directory.totalBytes,
                "usableBytes": directory.usableBytes, "isCordoned": directory.isCordoned,
                "partitions": replicas,
            ]
        }
        let described = brokers.map { broker -> JSONValue in
            ["id": broker.0, "logDirs": broker.1.map(describe)]
        }
        return ["brokers": described]
    }

    private static func splitOnCommas(_ text: String?) -> [String] {
        (text ?? "").split(separator: ",").map(String.init)
    }

    private static func list(_ brokers: [BrokerID]) -> String {
        brokers.map { "\($0.rawValue)" }.joined(separator: ",")
    }

    /// Parses comma-separated broker IDs and sorts them. Returns an empty array if `text` is nil.
    static func brokers(_ text: String?, of flag: String) throws(ToolFailure) -> [BrokerID] {
        var brokers: Set<BrokerID> = []
        for word in splitOnCommas(text) {
            guard let id = Int32(word), id >= 0 else {
                throw .usage("Cannot parse argument '\(word)' of option \(flag): not a broker id")
            }
            brokers.insert(BrokerID(id))
        }
        return brokers.sorted()
    }

    /// Formats Kafka's single-line JSON output, with fields in Kafka's order. An empty `topics` selects all topics.
    static func json(
        _ brokers: [(BrokerID, [LogDirectoryDescription])], topics: Set<Identifier>
    ) -> String {
        let parts = brokers.map { broker, directories -> JSONValue in
            let sorted = directories.sorted { $0.path < $1.path }
            return ["broker": broker.rawValue, "logDirs": sorted.map { json($0, topics) }]
        }
        let document: JSONValue = ["brokers": parts, "version": 1]
        return document.rendered
    }

    private static func json(_ directory: LogDirectoryDescription, _ topics: Set<Identifier>)
        -> JSONValue
    {
        let error = directory.error == .none ? nil : javaName(directory.error)
        let partitions = directory.replicas.filter {
            topics.isEmpty || topics.contains($0.partition.topic)
        }.map { replica -> JSONValue in
            [
                "partition": replica.partition.description, "size": replica.size,
                "offsetLag": replica.offsetLag, "isFuture": replica.isFuture,
            ]
        }
        return ["partitions": partitions, "error": error, "logDir": directory.path]
    }

    /// Returns the Java exception class name that Kafka's tool prints for a log directory error.
    private static func javaName(_ error: ErrorCode) -> String {
        error == .kafkaStorageError
            ? "org.apache.kafka.common.errors.KafkaStorageException" : error.name
    }
}

internal import ClientRuntime
internal import ClientSetup
internal import Configuration
internal import Model
internal import Platform
internal import Ports
internal import RegistryServer
internal import TextFormats
internal import ToolKit

/// A topic of `KAFKA_CREATE_TOPICS`, in the format of wurstmeister's image:
/// `name:partitions:replicas[:cleanup.policy]`.
struct StartupTopic: Hashable, Sendable {
    let name: String
    /// The number of partitions, or -1 for the broker's default.
    let partitionCount: Int32
    /// The replication factor, or -1 for the broker's default.
    let replicationFactor: Int16
    let cleanupPolicy: String?

    /// Parses `KAFKA_CREATE_TOPICS`. Entries are separated by `KAFKA_CREATE_TOPICS_SEPARATOR`, or else by commas.
    static func list(in environment: ContainerEnvironment) throws(ToolFailure) -> [StartupTopic] {
        // wurstmeister's documentation gives the line break in the shell's notation.
        let separators = (environment["KAFKA_CREATE_TOPICS_SEPARATOR"] ?? ",")
            .replacing("$'\n'", with: "\n").replacing("$'\\n'", with: "\n")
        var topics: [StartupTopic] = []
        for entry in (environment["KAFKA_CREATE_TOPICS"] ?? "").split(whereSeparator: {
            separators.contains($0) || $0.isNewline
        }) where !entry.allSatisfy(\.isWhitespace) {
            guard let topic = StartupTopic(entry) else {
                throw .failed(
                    "KAFKA_CREATE_TOPICS has an invalid entry, '\(entry.trimmed)'. Write "
                        + "name:partitions:replicas or name:partitions:replicas:cleanup.policy, "
                        + "as in orders:3:1,users:1:1:compact.")
            }
            topics.append(topic)
        }
        return topics
    }

    private init?(_ entry: Substring) {
        let fields = entry.split(separator: ":", omittingEmptySubsequences: false)
            .map(\.trimmed)
        func number<Number: FixedWidthInteger>(at index: Int) -> Number? {
            guard index < fields.count, !fields[index].isEmpty else { return -1 }
            return Number(fields[index]).flatMap { $0 > 0 ? $0 : nil }
        }
        let policy = fields.count > 3 && !fields[3].isEmpty ? fields[3] : nil
        guard fields.count <= 4, (1...249).contains(fields[0].utf8.count),
            fields[0].allSatisfy({
                $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0))
            }),
            let partitionCount: Int32 = number(at: 1), let replicationFactor: Int16 = number(at: 2),
            SettingKind.entries(policy ?? "").allSatisfy(["compact", "delete"].contains)
        else { return nil }
        name = fields[0]
        self.partitionCount = partitionCount
        self.replicationFactor = replicationFactor
        cleanupPolicy = policy
    }
}

/// Creates the topics of `KAFKA_CREATE_TOPICS` through the local broker, with the broker's own credentials.
struct StartupTopicCreator {
    /// How long to wait for the quorum and for enough brokers.
    static let timeout = Duration.seconds(600)
    private static let requestTimeout = Duration.seconds(10)
    private static let retryBackoff = Duration.milliseconds(200)

    private let client: ClientConfiguration
    private let host: ToolContext

    init(node: NodeConfiguration, host: ToolContext) throws(ToolFailure) {
        do {
            var client = try ClientConfiguration(localTo: node, listener: node.interBrokerListener)
            client.clientID = "container-start"
            client.credentials = try ClientConfiguration.interBrokerCredentials(of: node)
            self.client = client
        } catch {
            throw ToolFailure(error)
        }
        self.host = host
    }

    /// Creates the topics and waits until all of them exist. An existing topic is left unchanged.
    func create(_ topics: [StartupTopic]) async throws(ToolFailure) {
        let runtime = try host.runtime()
        let deadline = SystemClock.monotonic() + Self.timeout
        var reported: String?
        for topic in topics {
            // A new client has only its bootstrap connection. The advertised address may not be reachable from here.
            while let cause = try await attempt(topic, with: Admin(client, runtime: runtime)) {
                guard SystemClock.monotonic() < deadline else { throw failure(topic, cause) }
                if cause != reported {
                    host.output.error("Waiting to create the topic \(topic.name): \(cause)")
                }
                reported = cause
            }
        }
    }

    /// Tries once to create a topic. Returns nil if the topic then exists, or else the cause of a retriable failure.
    private func attempt(
        _ topic: StartupTopic, with admin: Admin
    ) async throws(ToolFailure) -> String? {
        let newTopic = NewTopic(
            name: Identifier(topic.name), partitionCount: topic.partitionCount,
            replicationFactor: topic.replicationFactor,
            configs: topic.cleanupPolicy.map { [ConfigSetting("cleanup.policy", $0)] } ?? [])
        let result: Result<Bool, ClientError>
        do throws(ClientError) {
            result = .success(
                try await admin.attempt {
                    $0.createTopic(newTopic, within: Self.requestTimeout, then: $1)
                })
        } catch {
            result = .failure(error)
        }
        await admin.close()
        guard let error = result.error else {
            host.output.error(
                result.value == true
                    ? "Created the topic \(topic.name)."
                    : "The topic \(topic.name) already exists and is left unchanged.")
            return nil
        }
        switch error {
        case .rejected(let code, _) where !error.isRetriable && code != .invalidReplicationFactor:
            throw failure(topic, error.description)
        default:
            await admin.sleep(for: Self.retryBackoff)
            return error.description
        }
    }

    private func failure(_ topic: StartupTopic, _ cause: String) -> ToolFailure {
        .failed(
            "The topic \(topic.name) of KAFKA_CREATE_TOPICS could not be created: \(cause). The "
                + "container stays unhealthy. Correct the cause and restart it.")
    }
}

internal import ClientRuntime
internal import Model
internal import WireMessages

/// A monitor of the status codes in heartbeat responses, which decides when to log a warning or stop the instance.
struct GroupStatusMonitor {
    private enum GroupStatusCode: Int8 {
        case staleTopology, missingSourceTopics, incorrectlyPartitionedTopics, missingInternalTopics
        case shutdownApplication, assignmentDelayed
    }

    /// The time that the brokers may take to create the internal topics before the monitor returns a warning.
    private static let topicCreationTime = Duration.seconds(15)

    private let options: RuntimeOptions
    /// The time at which each current status first appeared.
    private var since: [Int8: Instant] = [:]

    init(options: RuntimeOptions) { self.options = options }

    var isGroupReady: Bool {
        [GroupStatusCode.missingSourceTopics, .missingInternalTopics, .assignmentDelayed].allSatisfy
        {
            since[$0.rawValue] == nil
        }
    }

    /// Returns the warnings for a response's statuses, or throws the error that stops the instance.
    mutating func update(_ statuses: [StreamsGroupHeartbeatResponse.Status], now: Instant)
        throws(ApplicationError) -> [(event: LogEventName, message: String)]
    {
        since = Dictionary(statuses.map { ($0.statusCode, since[$0.statusCode] ?? now) }) {
            first, _ in first
        }
        var warnings: [(event: LogEventName, message: String)] = []
        for status in statuses {
            let age = now - (since[status.statusCode] ?? now)
            let detail = status.statusDetail
            switch GroupStatusCode(rawValue: status.statusCode) {
            case .missingSourceTopics:
                if age >= options.missingTopicTimeout {
                    throw ApplicationError(
                        .missingTopics,
                        "\(detail) Create the topics, and start the application again.")
                }
                warnings.append(
                    (
                        .topicsMissing,
                        "\(detail) The application is waiting for the topics to be created."
                    ))
            case .missingInternalTopics:
                if age >= max(options.taskTimeout, Self.topicCreationTime) {
                    throw ApplicationError(
                        .missingTopics,
                        "\(detail) Check replication.factor and the permission to create topics.")
                }
                if age >= Self.topicCreationTime { warnings.append((.groupNotReady, detail)) }
            case .incorrectlyPartitionedTopics:
                throw ApplicationError(
                    .incorrectlyPartitionedTopics,
                    "\(detail) Repartition one of the inputs, or reset the application if its internal topics are "
                        + "out of date.")
            case .shutdownApplication: throw ApplicationError(.shutdownRequested, detail)
            case .assignmentDelayed: break
            case .staleTopology, nil: warnings.append((.groupWarning, detail))
            }
        }
        return warnings
    }
}

extension ApplicationError {
    init(rejectedHeartbeat error: ClientError, group: Identifier) {
        let remedy =
            switch error {
            case .unsupportedVersion, .rejected(.unsupportedVersion, _):
                " The brokers must be Martlet, or Kafka 4.2 or later, with the feature streams.version=1."
            case .rejected(.groupIdNotFound, _):
                " Stop the group's other members, and wait until their sessions have expired."
            case .rejected(.invalidRequest, let message?)
            where message.hasPrefix("Topology updates"):
                " Stop all instances before you start a changed topology. On Kafka, use another application ID."
            default: ""
            }
        self.init(.broker, "Group \(group) rejected this member: \(error)\(remedy)")
    }
}

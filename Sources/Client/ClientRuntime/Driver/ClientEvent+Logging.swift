internal import ClientCore
internal import Model
internal import Observability

// The levels, names and fields of the client's log events. docs/swift-services.md lists them for users.

extension ClientEvent {
    /// The number of consecutive failures at which a retry becomes a warning. With the default backoff, the operation
    /// has then failed for about five seconds, which is longer than a leader election takes.
    private static let attemptsBeforeWarning = 8

    var logEvent: KafkaLogEvent {
        switch self {
        case .connected(let address, let failures):
            KafkaLogEvent(
                failures > 0 ? .info : .debug, "connected",
                "The client has connected to \(address).",
                fields: ["address": "\(address)"])
        case .idleConnectionClosed(let address, let cause):
            KafkaLogEvent(
                .debug, "idleConnectionClosed",
                "The idle connection to \(address) ended: \(cause).",
                fields: ["address": "\(address)", "cause": cause])
        case .connectionFailed(let address, let cause):
            KafkaLogEvent(
                .warning, "connectionFailed", "The connection to \(address) failed: \(cause).",
                fields: ["address": "\(address)", "cause": cause])
        case .authenticationFailed(let address, let reason):
            KafkaLogEvent(
                .error, "authenticationFailed", "Authentication with \(address) failed: \(reason)",
                fields: ["address": "\(address)", "cause": reason])
        case .retrying(let operation, let partition, let attempts, let cause):
            KafkaLogEvent(
                attempts < Self.attemptsBeforeWarning ? .info : .warning, "requestRetried",
                "Attempt \(attempts) of \(operation)\(partition.map { " for \($0)" } ?? "") "
                    + "failed and is retried: \(cause)",
                fields: ["operation": operation, "attempts": "\(attempts)", "cause": cause]
                    .merging(partition?.fields ?? [:]) { own, _ in own })
        case .positionReset(let partition, let offset, let strategy):
            KafkaLogEvent(
                .info, "positionReset",
                "The position in \(partition) is now offset \(offset.rawValue) (\(strategy)).",
                fields: partition.fields.merging(["offset": "\(offset.rawValue)"]) { $1 })
        case .notice(let notice): notice.logEvent
        case .offsetsCommitted(let offsets):
            KafkaLogEvent(
                .debug, "offsetsCommitted",
                "The offsets of \(offsets.count) partitions were committed.")
        }
    }

    /// The value that separates events of one name for the rate limit, or nil if the event is never omitted.
    var rateLimitSubject: String? {
        switch self {
        case .connected(let address, _), .idleConnectionClosed(let address, _),
            .connectionFailed(let address, _), .authenticationFailed(let address, _):
            address.description
        case .retrying(let operation, _, _, _): operation
        case .offsetsCommitted: ""
        case .positionReset, .notice: nil
        }
    }
}

extension ConsumerNotice {
    fileprivate var logEvent: KafkaLogEvent {
        let (name, fields): (String, [String: String]) =
            switch self {
            case .topicDeleted(let partition): ("topicDeleted", partition.fields)
            case .topicRecreated(let partition, _, _): ("topicRecreated", partition.fields)
            case .recordsLost(let partition, _, _): ("recordsLost", partition.fields)
            case .leftGroup(let group, let departure):
                ("membershipLost", ["group": group.text, "cause": departure.name])
            }
        return KafkaLogEvent(.warning, name, description, fields: fields)
    }
}

extension ConsumerNotice.Departure {
    fileprivate var name: String {
        switch self {
        case .pollIntervalExceeded: "pollIntervalExceeded"
        case .sessionExpired: "sessionExpired"
        case .fenced: "fenced"
        }
    }
}

extension RebalanceEvent {
    var logEvent: KafkaLogEvent {
        func event(
            _ level: KafkaLogEvent.Level, _ name: String, _ verb: String,
            _ partitions: [TopicPartition]
        ) -> KafkaLogEvent {
            let list = partitions.map { "\($0)" }.joined(separator: ",")
            return KafkaLogEvent(
                level, name, "The consumer \(verb) the partitions \(list).",
                fields: ["partitions": list])
        }
        return switch self {
        case .assigned(let partitions):
            event(.info, "partitionsAssigned", "was assigned", partitions)
        case .revoked(let partitions): event(.info, "partitionsRevoked", "is releasing", partitions)
        case .lost(let partitions): event(.warning, "partitionsLost", "has lost", partitions)
        case .commitFailed(let error):
            KafkaLogEvent(
                .warning, "commitFailed",
                "An automatic offset commit failed, so records may be delivered again: \(error)",
                fields: ["cause": error.description])
        }
    }
}

extension TopicPartition {
    /// The log fields or metric labels that identify the partition.
    var fields: [String: String] { ["topic": topic.text, "partition": "\(partition)"] }
}

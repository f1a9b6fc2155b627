internal import Bytes
internal import Client
internal import Model
internal import Platform

/// The events of the verifiable clients, printed as one JSON object per line for test harnesses to parse.
enum VerifiableEvent {
    /// Formats an event with its timestamp, name and fields.
    static func line(
        _ name: String, at time: Timestamp, _ members: [(name: String, value: JSONPiece)] = []
    ) -> String {
        JSONPiece.object(
            [("timestamp", .number(time.rawValue)), ("name", .text(name))] + members
        ).rendered
    }

    /// Returns a record's key, value, partition and offset. Invalid UTF-8 is shown as replacement characters.
    static func record(_ record: ConsumerRecord) -> [(name: String, value: JSONPiece)] {
        [
            ("key", .text(record.key?.readable)), ("value", .text(record.value?.readable)),
        ] + place(record.partition) + [("offset", .number(record.offset.rawValue))]
    }

    static func partitions(_ partitions: [TopicPartition]) -> [(name: String, value: JSONPiece)] {
        [("partitions", .list(partitions.map { .object(place($0)) }))]
    }

    static func place(_ partition: TopicPartition) -> [(name: String, value: JSONPiece)] {
        [
            ("topic", .text(partition.topic.text)),
            ("partition", .number(Int64(partition.partition))),
        ]
    }
}

extension ToolOutput {
    /// Prints an event with the current time. Flushes the output if `isUrgent` is set, because test harnesses wait for
    /// these lines.
    func event(
        _ name: String, _ members: [(name: String, value: JSONPiece)] = [], isUrgent: Bool = true
    ) {
        line(VerifiableEvent.line(name, at: SystemClock.wall(), members))
        if isUrgent { flush() }
    }
}

extension SharedBytes {
    /// The bytes as text, with replacement characters for invalid UTF-8.
    var readable: String { utf8 ?? String(decoding: array, as: UTF8.self) }
}

extension ClientError {
    /// The equivalent exception class of the Java client, formatted like `Class.toString` as test harnesses expect.
    var javaClass: String {
        let name: String
        switch self {
        case .refused(let code, _):
            // Some error code names already contain `EXCEPTION`.
            let words = code.name.split(separator: "_").filter { $0 != "EXCEPTION" }
            name = words.map { $0.prefix(1) + $0.dropFirst().lowercased() }.joined()
        case .timedOut, .unreachable, .unanswered, .bufferExhausted: name = "Timeout"
        case .disconnected: name = "Network"
        case .notLoggedIn: name = "SaslAuthentication"
        case .recordTooLarge: name = "RecordTooLarge"
        case .unsupportedVersion: name = "UnsupportedVersion"
        case .invalidServer, .malformedAnswer, .damagedBatch, .unknownPartition, .offsetOutOfRange,
            .tooMany, .notExpressible, .invalidPattern, .noGroup, .unacknowledged, .notHeld,
            .closed:
            return "class org.apache.kafka.common.KafkaException"
        }
        return "class org.apache.kafka.common.errors.\(name)Exception"
    }
}

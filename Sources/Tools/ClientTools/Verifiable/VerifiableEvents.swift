internal import Bytes
internal import ClientRuntime
internal import Model
internal import Platform
internal import ToolKit

/// The events of the verifiable clients, printed as one JSON object per line for test harnesses to parse.
enum VerifiableEvent {
    /// Formats a verifiable client's event as one JSON line with its timestamp, name and fields.
    static func line(
        _ name: String, at time: Timestamp, _ members: [(name: String, value: JSONOutputValue)] = []
    ) -> String {
        JSONOutputValue.object(
            [("timestamp", .number(time.rawValue)), ("name", .text(name))] + members
        ).rendered
    }

    /// Returns a record's key, value, partition and offset. Invalid UTF-8 is shown as replacement characters.
    static func record(_ record: ConsumerRecord) -> [(name: String, value: JSONOutputValue)] {
        [
            ("key", .text(record.key?.readable)), ("value", .text(record.value?.readable)),
        ] + partitionFields(record.partition) + [("offset", .number(record.offset.rawValue))]
    }

    static func partitions(_ partitions: [TopicPartition]) -> [(
        name: String, value: JSONOutputValue
    )] {
        [("partitions", .list(partitions.map { .object(partitionFields($0)) }))]
    }

    static func partitionFields(_ partition: TopicPartition) -> [(
        name: String, value: JSONOutputValue
    )] {
        [
            ("topic", .text(partition.topic.text)),
            ("partition", .number(Int64(partition.partition))),
        ]
    }
}

extension ToolOutput {
    /// Prints an event with the current time. Flushes the output if `shouldFlush` is set, because test harnesses wait
    /// for these lines.
    func event(
        _ name: String, _ members: [(name: String, value: JSONOutputValue)] = [],
        shouldFlush: Bool = true
    ) {
        line(VerifiableEvent.line(name, at: SystemClock.wall(), members))
        if shouldFlush { flush() }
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
        case .rejected(let code, _):
            // Some error code names already contain `EXCEPTION`.
            let words = code.name.split(separator: "_").filter { $0 != "EXCEPTION" }
            name = words.map { $0.prefix(1) + $0.dropFirst().lowercased() }.joined()
        case .timedOut, .unreachable, .unresponsive, .bufferExhausted: name = "Timeout"
        case .disconnected: name = "Network"
        case .authenticationFailed: name = "SaslAuthentication"
        case .recordTooLarge: name = "RecordTooLarge"
        case .unsupportedVersion: name = "UnsupportedVersion"
        case .invalidServer, .malformedResponse, .corruptBatch, .unknownPartition,
            .offsetOutOfRange,
            .limitExceeded, .encodingFailed, .invalidPattern, .missingGroupID, .unacknowledged,
            .recordNotAcquired,
            .invalidTransactionState, .transactionAbortable, .transactionFatal, .transactionAborted,
            .topicRecreated, .cancelled, .closed:
            return "class org.apache.kafka.common.KafkaException"
        }
        return "class org.apache.kafka.common.errors.\(name)Exception"
    }
}

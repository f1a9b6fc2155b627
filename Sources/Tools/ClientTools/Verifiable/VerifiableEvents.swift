internal import Bytes
internal import ClientRuntime
internal import Model
internal import Platform
internal import TextFormats
internal import ToolKit

/// The events of the verifiable clients, printed as one JSON object per line for test harnesses to parse.
enum VerifiableEvent {
    /// Formats a verifiable client's event as one JSON line with its timestamp, name and fields.
    static func line(_ name: String, at time: Timestamp, _ members: JSONValue = [:]) -> String {
        let head: JSONValue = ["timestamp": time.rawValue, "name": name]
        return head.merging(members).rendered
    }

    /// Returns a record's key, value, partition and offset. Invalid UTF-8 is shown as replacement characters.
    static func record(_ record: ConsumerRecord) -> JSONValue {
        let content: JSONValue = ["key": record.key?.readable, "value": record.value?.readable]
        return content.merging(record.partition.jsonValue).merging([
            "offset": record.offset.rawValue
        ])
    }
}

extension ToolOutput {
    /// Prints an event with the current time. Flushes the output if `shouldFlush` is set, because test harnesses wait
    /// for these lines.
    func event(
        _ name: String, _ members: JSONValue = [:],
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

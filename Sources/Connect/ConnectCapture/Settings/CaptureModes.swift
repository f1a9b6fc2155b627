// The enums in this file list the allowed values of settings that all connectors have.

package enum DecimalMode: String, CaseIterable, Sendable { case precise, double, string }

package enum TimePrecisionMode: String, CaseIterable, Sendable {
    case adaptive, connect, isostring, microseconds, nanoseconds
    case adaptiveTimeMicroseconds = "adaptive_time_microseconds"
}

package enum BinaryMode: String, CaseIterable, Sendable {
    case bytes, base64, hex
    case base64URL = "base64-url-safe"
}

package enum FailureHandlingMode: String, CaseIterable, Sendable { case fail, warn, skip }

extension UInt8 {
    /// True for the characters that Kafka allows in a topic name.
    var isValidInTopic: Bool {
        (97...122).contains(self | 0x20) || (48...57).contains(self) || "._-".utf8.contains(self)
    }
}

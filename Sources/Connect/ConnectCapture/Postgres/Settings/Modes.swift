// The enums in this file list the allowed values of the PostgreSQL connector's settings.

enum PublicationMode: String, CaseIterable {
    case allTables = "all_tables"
    case noTables = "no_tables"
    case filtered, disabled
}

enum SnapshotMode: String, CaseIterable {
    case initial, always, never
    case initialOnly = "initial_only"
    case noData = "no_data"
    case whenNeeded = "when_needed"
    /// A mode of Debezium 1.x that is the same as `initial`.
    case exported
}

enum OffsetMismatchStrategy: String, CaseIterable {
    case noValidation = "no_validation"
    case trustOffset = "trust_offset"
    case trustSlot = "trust_slot"
    case trustGreater = "trust_greater_lsn"
}

enum LSNFlushMode: String, CaseIterable {
    case manual, connector
    case connectorAndDriver = "connector_and_driver"
}

enum DecimalMode: String, CaseIterable { case precise, double, string }

enum TimePrecisionMode: String, CaseIterable {
    case adaptive, connect, isostring, microseconds, nanoseconds
    case adaptiveTimeMicroseconds = "adaptive_time_microseconds"
}

enum BinaryMode: String, CaseIterable {
    case bytes, base64, hex
    case base64URL = "base64-url-safe"
}

enum HStoreMode: String, CaseIterable { case json, map }

enum IntervalMode: String, CaseIterable { case numeric, string }

enum FailureHandlingMode: String, CaseIterable { case fail, warn, skip }

extension UInt8 {
    /// True for the characters that Kafka allows in a topic name.
    var isValidInTopic: Bool {
        (97...122).contains(self | 0x20) || (48...57).contains(self) || "._-".utf8.contains(self)
    }
}

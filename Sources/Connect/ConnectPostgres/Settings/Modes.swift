internal import ConnectCapture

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

enum HStoreMode: String, CaseIterable { case json, map }

enum IntervalMode: String, CaseIterable { case numeric, string }

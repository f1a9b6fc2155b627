/// A reason why the comparison of a table with its topic is not conclusive (decision 0499).
///
/// Consider a consumer that builds a copy of the table by applying every record as the record arrives. A comparison is
/// *conclusive* if it would find every row in which that copy differs from the table. The cases of this enum are the
/// only reasons for an inconclusive comparison. Each cause has two consequences:
///
/// - The table is not reported as equal to its topic, so the comparison clears no warning.
/// - A mismatch that the cause can explain does not count as a difference, so a repair writes nothing for that key.
package enum InconclusiveCause: Equatable, Sendable {
    /// The verification cannot interpret the records that the connector's transforms and converters produce for sample
    /// change events. The associated text is the reason.
    case unreadableLayout(String)
    /// The connector is configured to discard inserts, updates or deletes. The associated value is the name of the
    /// responsible setting.
    case omittedChanges(by: String)
    /// The connector has not read all rows that existed when it first started. The associated value names the setting
    /// that has caused the connector to omit these rows.
    case omittedRows(by: String)
    /// The transforms discard the records that delete a row.
    case discardedDeletes
    /// Retention or a DeleteRecords request has removed records from the topic.
    case expiredRecords
    /// The table has no key, and the topic has a record that cannot be attributed to this connector.
    case unknownWriter
    /// The latest record of a key cannot be attributed to this connector and to one of the compared tables. Another
    /// producer may have written the record.
    case foreignRecord
    /// A record has a placeholder for an unchanged large (TOAST) value, and no earlier record in the topic has the real
    /// value.
    case placeholder
    /// A record of the topic could not be read. The text has the reason.
    case skippedRecord(String)
    /// A row of the table could not be converted into a record. The text has the reason.
    case skippedRow(String)
    /// Some column values could not be compared. The differences that were found are still valid. The associated text
    /// is the reason.
    case skippedValues(String)

    /// True if this cause can hide a real difference between a table and its topic.
    ///
    /// If the value is false, the cause can at most produce a false mismatch. Such a cause makes a comparison
    /// inconclusive only if the comparison finds a mismatch that the cause can explain.
    var canHideDifferences: Bool {
        switch self {
        case .omittedRows, .unknownWriter, .placeholder: false
        case .unreadableLayout, .omittedChanges, .discardedDeletes, .expiredRecords,
            .foreignRecord, .skippedRecord, .skippedRow, .skippedValues:
            true
        }
    }

    /// Returns true if this cause can explain `finding`, which is a kind of mismatch between a table and its topic.
    /// Such a mismatch then does not prove that the connector has lost a change.
    ///
    /// - Parameter isKeyless: True if the table has no key. The comparison then counts how often each distinct row
    ///   occurs, so a missing row or record may affect the count of any row.
    func explains(_ finding: TableComparisonResult.Finding, isKeyless: Bool) -> Bool {
        let lacksRecords = finding == .onlyInTable || finding == .undecided
        return switch self {
        case .unreadableLayout, .omittedChanges, .foreignRecord, .skippedRecord: true
        case .omittedRows: lacksRecords
        case .expiredRecords: lacksRecords || isKeyless
        case .discardedDeletes, .unknownWriter: finding == .onlyInTopic
        case .skippedRow: finding == .onlyInTopic || isKeyless
        case .placeholder, .skippedValues: false
        }
    }

    /// The explanation for reports and for the task's status.
    package var reason: String {
        switch self {
        case .unreadableLayout(let text):
            "The table can be neither compared with its topic nor repaired. \(text)"
        case .omittedChanges(let setting):
            "The topic is not a copy of the table, because \(setting) omits changes."
        case .omittedRows(let setting):
            "Some rows have no record, and \(setting) may have omitted them on purpose. "
                + "To add the rows, request an incremental snapshot."
        case .discardedDeletes:
            "The transforms discard delete events, so the topic is not a copy of the table."
        case .expiredRecords:
            "Kafka has deleted the topic's oldest records, so a comparison cannot find a missing delete event for "
                + "their rows. A topic keeps all keys only with cleanup.policy=compact."
        case .foreignRecord, .unknownWriter:
            "Some records differ from the table, but they may belong to another connector or table. A record shows "
                + "its connector in the context headers, unless Debezium has written it. A record shows its table in "
                + "the field source, or with the add.fields or add.headers entries db and table of "
                + "ExtractNewRecordState."
        case .placeholder:
            "The topic has only a placeholder for some values, because it lacks the earlier records of their rows. "
                + "To add the values, request an incremental snapshot."
        case .skippedRecord(let text), .skippedRow(let text), .skippedValues(let text): text
        }
    }
}

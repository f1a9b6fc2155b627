/// A reason why the comparison of a table with its topic is not conclusive (decision 0499).
///
/// A comparison is *conclusive* if it would have found each row in which the table differs from the copy of a consumer
/// that has applied every record as the record arrived. The cases of this enum are the only exceptions. Each cause has
/// two consequences:
///
/// - The table is not reported as equal to its topic, so the comparison clears no warning.
/// - A finding that the cause can explain is not a difference, so a repair writes nothing for that finding.
package enum InconclusiveCause: Equatable, Sendable {
    /// Sample changes could not be read back from their records. The text has the reason.
    case unreadableLayout(String)
    /// The connector discards inserts, updates or deletes on purpose. The text names the responsible setting.
    case omittedChanges(by: String)
    /// The connector has not read all rows that existed at its first start. The text names the responsible setting.
    case omittedRows(by: String)
    /// The transforms discard the records that delete a row.
    case discardedDeletes
    /// Retention or a DeleteRecords request has removed records from the topic.
    case expiredRecords
    /// A table has no key, and a record of the table does not show that this connector has written the record.
    case unknownWriter
    /// The latest record of a key does not show that this connector has written the record for a compared table.
    case foreignRecord
    /// The topic has only a placeholder for a value, and no earlier record with that value.
    case placeholder
    /// A record of the topic could not be read. The text has the reason.
    case skippedRecord(String)
    /// A row of the table could not be converted into a record. The text has the reason.
    case skippedRow(String)
    /// Some values could not be compared, but the findings are not affected. The text has the reason.
    case skippedValues(String)

    /// True if the cause can hide a difference. Any other cause makes a comparison inconclusive only if that cause
    /// explains a finding.
    var canHideDifferences: Bool {
        switch self {
        case .omittedRows, .unknownWriter, .placeholder: false
        case .unreadableLayout, .omittedChanges, .discardedDeletes, .expiredRecords,
            .foreignRecord, .skippedRecord, .skippedRow, .skippedValues:
            true
        }
    }

    /// Returns true if a key can have the finding although no change was lost.
    ///
    /// - Parameter isKeyless: True if the comparison counts the copies of each row. A missing row or record may then be
    ///   a copy of any row.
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

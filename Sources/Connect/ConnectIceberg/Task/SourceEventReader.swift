internal import ConnectAPI
internal import ConnectorKit
internal import IcebergCore
internal import IcebergRecords

/// The reader of the origins of change events. It reuses the parts that consecutive events share.
struct SourceEventReader {
    private var latestTable = (schema: "", table: "", qualified: ".")
    private var latestHeaders: [Header] = []
    /// The contents of `latestHeaders`.
    private var (runID, beginsCopy, endsCopy) = (String?.none, false, false)

    /// Returns nil unless the change comes from the envelope of a relational database's event.
    mutating func event(for change: RecordChange, of record: SinkRecord) -> SourceEvent? {
        guard let source = change.envelope[field: "source"],
            let table = source[field: "table"]?.string,
            let schema = source[field: "schema"]?.string ?? source[field: "db"]?.string
        else { return nil }
        if table != latestTable.table || schema != latestTable.schema {
            latestTable = (schema, table, "\(schema).\(table)")
        }
        if record.record.headers != latestHeaders { read(record.record.headers) }
        // The next comparison takes constant time if both arrays share their storage.
        latestHeaders = record.record.headers
        let isRead = change.envelope[field: "op"]?.string == "r"
        var event = SourceEvent(
            table: latestTable.qualified, runID: runID, time: source[field: "ts_ms"]?.integer ?? 0,
            kind: isRead ? Self.kind(marker: source[field: "snapshot"]?.string ?? "") : .change)
        (event.beginsCopy, event.endsCopy) = (beginsCopy, endsCopy)
        return event
    }

    private mutating func read(_ headers: [Header]) {
        (runID, beginsCopy, endsCopy) = (nil, false, false)
        for header in headers {
            switch header.key {
            case ChangeEventHeader.runID: runID = header.value.value.string
            case ChangeEventHeader.copyBegin: beginsCopy = true
            case ChangeEventHeader.copyEnd: endsCopy = true
            default: break
            }
        }
    }

    private static func kind(marker: String) -> SourceEvent.Kind {
        marker == "incremental"
            ? .incrementalRow
            : .snapshotRow(isFirst: marker.hasPrefix("first"), isLast: marker.hasPrefix("last"))
    }
}

/// A record with the results of reading it.
struct Delivery {
    let record: SinkRecord
    let event: SourceEvent?
}

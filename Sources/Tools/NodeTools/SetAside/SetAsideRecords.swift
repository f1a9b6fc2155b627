internal import Bytes
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Platform
internal import Ports
internal import Records
internal import TextFormats
internal import ToolKit

/// An iterator over the records of a set-aside entry that a `read_committed` consumer would receive.
///
/// The initializer reads the whole entry once. It verifies every batch before the caller has used any record, and it
/// finds the transaction markers.
struct SetAsideRecords {
    private var reader: SetAsideReader
    private let firstOffset: Offset
    private let includesOpenTransactions: Bool
    /// The commit and abort markers of each producer that the iterator has not passed yet, in offset order.
    private var markers: [ProducerID: ArraySlice<(offset: Offset, isCommit: Bool)>] = [:]
    private let output: ToolOutput
    private var skippedOpenRecords = 0

    init(_ stored: SetAsideStore.StoredEntry, _ arguments: Arguments, on host: ToolContext)
        throws(ToolFailure)
    {
        firstOffset = Offset(try arguments.number("from-offset", in: 0...Int64.max) ?? 0)
        includesOpenTransactions = arguments.has("include-open-transactions")
        output = host.output
        do { reader = try SetAsideReader(in: stored.logPath, on: host.fileSystem) } catch {
            throw .failed(error.description)
        }
        var scan = reader
        while let batch = try Self.nextBatch(of: &scan) {
            // Decoding the records now detects a batch that is malformed despite its valid CRC.
            _ = try Self.records(of: batch)
            guard batch.isControl, batch.isTransactional, batch.recordCount > 0 else { continue }
            do {
                guard let marker = try batch.endTransactionMarker() else { continue }
                markers[batch.producerID, default: []].append((batch.baseOffset, marker.isCommit))
            } catch {
                throw .failed(
                    "The marker at offset \(batch.baseOffset.rawValue) cannot be decoded: \(error)")
            }
        }
        guard scan.corruptBytes > 0 else { return }
        let problem = "\(scan.corruptBytes) bytes in \(stored.logPath) are corrupt."
        guard arguments.has("skip-corrupt") else {
            throw .failed(
                "\(problem) Nothing was changed. Add --skip-corrupt to use the remaining records.")
        }
        output.error("Warning: \(problem) Their records are skipped.")
    }

    /// Returns the records of the next batch, or nil at the end of the entry.
    mutating func next() throws(ToolFailure) -> [Record]? {
        while let batch = try Self.nextBatch(of: &reader) {
            guard !batch.isControl, isWanted(batch) else { continue }
            return try Self.records(of: batch).filter { [firstOffset] in $0.offset >= firstOffset }
        }
        if skippedOpenRecords > 0 {
            output.error(
                "Warning: \(skippedOpenRecords) records were skipped because their transactions have no marker in "
                    + "this entry. Add --include-open-transactions to include them.")
        }
        return nil
    }

    private mutating func isWanted(_ batch: RecordBatchView) -> Bool {
        guard batch.isTransactional else { return true }
        let remaining = markers[batch.producerID]?.drop { $0.offset < batch.baseOffset }
        markers[batch.producerID] = remaining
        if let marker = remaining?.first { return marker.isCommit }
        if !includesOpenTransactions { skippedOpenRecords += Int(batch.recordCount) }
        return includesOpenTransactions
    }

    private static func nextBatch(of reader: inout SetAsideReader) throws(ToolFailure)
        -> RecordBatchView?
    {
        do { return try reader.next() } catch { throw .failed(error.description) }
    }

    private static func records(of batch: RecordBatchView) throws(ToolFailure) -> [Record] {
        var records: [Record] = []
        do throws(RecordBatchError) {
            var cursor = try batch.records()
            while let record = try cursor.next() { records.append(record) }
        } catch {
            throw .failed(
                "The batch at offset \(batch.baseOffset.rawValue) cannot be decoded: \(error)")
        }
        return records
    }

    /// Returns a record as a line of the export.
    static func json(of record: Record, in entry: SetAsideEntry) -> JSONValue {
        let headers = record.headers.map { header -> JSONValue in
            ["key": json(of: header.key), "value": json(of: header.value)]
        }
        return [
            "topic": entry.partition.topic, "partition": entry.partition.partition,
            "offset": record.offset,
            "timestamp": record.timestamp, "key": json(of: record.key),
            "value": json(of: record.value),
            "headers": headers,
        ]
    }

    /// Returns the bytes as a string if they are valid UTF-8, and as an object with the member `base64` otherwise.
    private static func json(of bytes: SharedBytes?) -> JSONValue {
        guard let bytes else { return .null }
        if let text = bytes.utf8 { return .string(text) }
        return ["base64": bytes.base64]
    }
}

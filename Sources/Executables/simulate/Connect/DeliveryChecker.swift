internal import ConnectAPI

/// A row of the simulated source system. Its text is the key of its Kafka record.
struct SourceRow: Hashable, CustomStringConvertible {
    let table: Int
    let number: Int

    /// True if the source's transform drops the row, so that only its offset is stored.
    var isFiltered: Bool { number % 11 == 10 }
    /// True if the sink's converter rejects the row, so that it belongs in the dead-letter topic.
    var isInvalid: Bool { number % 13 == 12 }
    var description: String { "\(table):\(number)" }

    /// Returns the rows of a table that have a number below `count` and that the source writes to Kafka.
    static func written(in table: Int, below count: Int) -> [SourceRow] {
        (0..<count).map { SourceRow(table: table, number: $0) }.filter { !$0.isFiltered }
    }
}

extension SourceRow {
    init(key: String) {
        let numbers = key.split(separator: ":").compactMap { Int($0) }
        self.init(table: numbers[0], number: numbers[1])
    }
}

/// The checker of Connect's delivery guarantees. It follows each row from the source through Kafka to the sink.
final class DeliveryChecker {
    /// The first violation, or nil if there was no violation.
    private(set) var violation: String?
    private let isExactlyOnce: Bool
    private var acknowledgedRows: Set<SourceRow> = []
    /// The rows that a `read_committed` consumer has received.
    private var committedRows: Set<SourceRow> = []
    /// The offset and the row of each record that any sink task has fetched.
    private var fetchedRows: [SinkPartition: [Int64: SourceRow]] = [:]
    /// The rows that the sink's system or the dead-letter topic has stored.
    private var deliveredRows: Set<SourceRow> = []

    init(isExactlyOnce: Bool) { self.isExactlyOnce = isExactlyOnce }

    func fail(_ invariant: String, _ details: String) {
        violation = violation ?? "\(invariant): \(details)"
    }

    func kafkaAcknowledged(_ row: SourceRow) { acknowledgedRows.insert(row) }

    /// Checks a source offset, which is the number of a table's rows that a restarted task skips.
    func sourceCommits(rowCount: Int, of table: Int) {
        for row in SourceRow.written(in: table, below: rowCount)
        where !acknowledgedRows.contains(row) {
            return fail(
                "sourceOffsetsFollowData",
                "offset \(rowCount) is stored before Kafka has row \(row)")
        }
    }

    func consumerReceived(_ row: SourceRow) {
        guard !committedRows.insert(row).inserted, isExactlyOnce else { return }
        fail("rowsAreWrittenOnce", "row \(row) is in the topic twice")
    }

    func sinkFetched(_ row: SourceRow, at offset: Int64, of partition: SinkPartition) {
        fetchedRows[partition, default: [:]][offset] = row
    }

    func delivered(_ row: SourceRow) { deliveredRows.insert(row) }

    func sinkCommits(_ offset: Int64, of partition: SinkPartition) {
        let lost = fetchedRows[partition, default: [:]].filter {
            $0.key < offset && !deliveredRows.contains($0.value)
        }
        guard let first = lost.min(by: { $0.key < $1.key }) else { return }
        fail(
            "sinkOffsetsFollowData",
            "offset \(offset) of \(partition) is committed before row \(first.value) is stored")
    }

    /// Describes the first of `rows` that has not reached Kafka or the sink. Returns nil if all rows have.
    func firstMissing(of rows: [SourceRow]) -> String? {
        rows.first { !committedRows.contains($0) }.map { "row \($0) is not in the topic" }
            ?? rows.first { !deliveredRows.contains($0) }.map {
                "row \($0) has not reached the sink"
            }
    }
}

internal import Bytes
internal import Model
internal import Ports
internal import Records

/// The content of a log's segment files, decoded without the backup's code.
struct RestoredLog {
    /// The batches in offset order.
    private(set) var batches: [RecordBatchView] = []
    /// The records that a `read_committed` consumer receives, in offset order.
    private(set) var committed: [Record] = []
    /// The records of the transactions that have no marker.
    private(set) var open: [ProducerID: [Record]] = [:]

    init() {}

    init(in directory: String, on fileSystem: any FileSystem) throws {
        for name in try fileSystem.list(directory).map(\.name).sorted() where name.hasSuffix(".log")
        {
            let file = try fileSystem.open("\(directory)/\(name)", .read)
            defer { file.close() }
            var sequence = RecordBatchSequence(try file.read(at: 0, count: Int(try file.size())))
            while let batch = try sequence.next() { try add(batch) }
        }
        committed.sort { $0.offset < $1.offset }
    }

    var end: Offset { batches.last?.nextOffset ?? .zero }

    private mutating func add(_ batch: RecordBatchView) throws {
        batches.append(batch)
        if batch.header.isControl {
            guard let marker = try batch.endTransactionMarker() else { return }
            let records = open.removeValue(forKey: batch.producerID) ?? []
            if marker.isCommit { committed += records }
            return
        }
        var cursor = try batch.records()
        while let record = try cursor.next() {
            if batch.header.isTransactional {
                open[batch.producerID, default: []].append(record)
            } else {
                committed.append(record)
            }
        }
    }
}

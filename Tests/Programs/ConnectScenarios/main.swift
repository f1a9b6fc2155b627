// A worker with connectors that use the parts of the public API that no built-in connector uses. The assertions are in
// Tests/Integration/Connect/test_connect_custom_worker.py. TableSink.swift uses the services for built-in sinks.

import Bytes
import MartletConnect
import Platform
import Ports

/// A source that writes the numbers 1 to 9 in one poll. It commits 1 to 3, aborts 4 to 6, and commits 7 to 9.
final class BoundarySource: SourceConnector {
    static let descriptor = PluginDescriptor(
        className: "test.BoundarySource", summary: "Defines its own transactions.", config: [])

    init(config: Config, context: any ConnectorContext) {}

    var supportsExactlyOnce: Bool { true }
    var canDefineTransactionBoundaries: Bool { true }

    func taskConfigs(maxTasks: Int) -> [[String: String]] { [[:]] }

    static func makeTask(config: Config, context: any SourceTaskContext) -> any SourceTask {
        BoundaryTask(context)
    }
}

final class BoundaryTask: SourceTask {
    private let partition: SourcePartition = ["numbers": .string("all")]
    private let context: any SourceTaskContext
    private var hasPolled = false

    init(_ context: any SourceTaskContext) { self.context = context }

    var needsRecordCommits: Bool { true }

    func poll() throws(ConnectError) -> [SourceRecord] {
        guard !hasPolled, try context.offset(for: partition) == nil else {
            return []
        }
        hasPolled = true
        context.transactions?.commitTransaction(afterRecordAt: 2)
        context.transactions?.abortTransaction(afterRecordAt: 5)
        context.transactions?.commitTransaction(afterRecordAt: nil)
        return (1...9).map {
            SourceRecord(
                sourcePartition: partition, sourceOffset: ["last": .int64($0)],
                record: ConnectRecord(topic: "numbers", value: SchemaAndValue(.int64, .int64($0))))
        }
    }

    func commitRecord(_ record: SourceRecord, position: RecordPosition?) {
        let number = record.sourceOffset?["last"]?.integer ?? 0
        context.log.info("recordCommitted", ["number": number, "isStored": position != nil])
    }

    func stop() {}
}

/// A sink for one partition that stores each offset with its value in a file, and commits no offsets to Kafka.
final class LedgerSink: SinkConnector {
    static let file = ConfigKey.string(
        "file", "The file, which has a line `offset value` for each record.")
    static let descriptor = PluginDescriptor(
        className: "test.LedgerSink", summary: "Stores offsets with the data.", config: [file])

    private let config: Config

    init(config: Config, context: any ConnectorContext) { self.config = config }

    func taskConfigs(maxTasks: Int) -> [[String: String]] { [config.properties] }

    static func makeTask(config: Config, context: any SinkTaskContext) -> any SinkTask {
        LedgerTask(path: config[file], context)
    }
}

final class LedgerTask: SinkTask {
    private let files = LinuxFileSystem()
    private let path: String
    private let context: any SinkTaskContext
    private var text = ""

    init(path: String, _ context: any SinkTaskContext) {
        (self.path, self.context) = (path, context)
    }

    func open(_ partitions: [SinkPartition]) throws(ConnectError) {
        guard let partition = partitions.first, files.exists(path) else { return }
        do { text = try files.text(of: path) } catch { throw ConnectError(.failed, "\(error)") }
        let last = text.split(separator: "\n").last.flatMap { Int64($0.prefix { $0 != " " }) }
        if let last { context.seek(to: [partition: last + 1]) }
    }

    func put(_ records: [SinkRecord]) throws(ConnectError) {
        guard !records.isEmpty else { return }
        text += records.map { "\($0.offset) \($0.record.value.value.string ?? "")\n" }.joined()
        do {
            let file = try files.open(path + ".new", .replace)
            defer { file.close() }
            try file.write([SharedBytes(utf8: text)], at: 0)
            try files.rename(path + ".new", to: path)
        } catch {
            throw ConnectError(.failed, "\(error)")
        }
    }

    func preCommit(_ current: [SinkPartition: Int64]) -> [SinkPartition: Int64] { [:] }

    func stop() {}
}

ConnectWorker.main(adding: [
    .source(BoundarySource.self), .sink(LedgerSink.self), .sink(TableSink.self),
])

import MartletConnect
import Model

/// A sink that logs what the worker's services for offset-storing sinks return. It reports one table, whose commits
/// fail while the latest record's value is `fail`.
final class TableSink: OffsetStoringSinkConnector {
    static let descriptor = PluginDescriptor(
        className: "test.TableSink", summary: "Reports a table.", config: [])
    static let converterDefaults: [String: String] = [:]
    static let consumerDefaults = [
        "isolation.level": "read_committed", "auto.offset.reset": "latest",
    ]

    private let context: any ConnectorContext

    init(config: Config, context: any ConnectorContext) { self.context = context }

    func taskConfigs(maxTasks: Int) -> [[String: String]] { [[:]] }

    func alterStoredOffsets(_ change: SinkOffsetChange, lookup: any SinkPartitionLookup)
        throws(ConnectError)
    {
        let states = try lookup.partitionStates(of: ["rows", "missing"])
        let offsets = states.values.map { "\($0.offsets)@\($0.committedOffset ?? -1)" }
        context.log.info(
            "offsetsAltered", ["isReset": change == .reset, "offsets": offsets.joined()])
    }

    static func makeTask(config: Config, context: any SinkTaskContext) throws(ConnectError)
        -> any SinkTask
    {
        guard let context = context as? any OffsetStoringSinkTaskContext else {
            throw ConnectError(.config, "The context lacks the services of the worker.")
        }
        return TableTask(context)
    }
}

final class TableTask: SinkTask {
    private let context: any OffsetStoringSinkTaskContext
    private var table = SinkTableStatus(name: "db.rows", partitions: [])

    init(_ context: any OffsetStoringSinkTaskContext) { self.context = context }

    func put(_ records: [SinkRecord]) throws(ConnectError) {
        for record in records {
            try logLookups(of: record)
            let now = context.currentTimeMillis
            if record.record.value.value.string == "fail" {
                table.uncommittedRows += 1
                table.commitFailure = .init(cause: "The catalog is down.", since: now)
            } else {
                try context.flushDeadLetters()
                (table.uncommittedRows, table.commitFailure) = (0, nil)
                table.lastCommit = .init(time: now, snapshotID: .max, duration: .milliseconds(7))
            }
        }
        table.partitions = context.assignment
        context.reportTables([table])
    }

    func stop() {}

    private func logLookups(of record: SinkRecord) throws(ConnectError) {
        let (origin, offset, fingerprint) = (record.origin, record.offset, record.fingerprint)
        var results: [String] = []
        for identity in [
            RecordIdentity(offset: offset, fingerprint: fingerprint),
            RecordIdentity(offset: offset, fingerprint: fingerprint ^ 1),
            RecordIdentity(offset: .max, fingerprint: fingerprint),
        ] {
            results += try context.lookUpRecords([origin: identity]).values.map { "\($0)" }
        }
        let topicID = try context.partitionStates(of: [origin.topic])[origin]?.topicID
        context.log.info(
            "recordReceived",
            [
                "value": record.record.value.value.string ?? "",
                "lookups": results.joined(separator: "/"),
                "hasTopicID": record.topicID != .zero && record.topicID == topicID,
                "reset": "\(context.autoOffsetReset)",
            ])
    }
}

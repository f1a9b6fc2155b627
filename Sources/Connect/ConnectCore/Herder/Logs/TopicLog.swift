public import ClientRuntime
public import Model
public import Telemetry

/// A log in a compacted topic. It corresponds to Kafka's `KafkaBasedLog`.
public final class TopicLog: RecordLog {
    private let reader: TopicReader
    private let writer: TopicWriter
    private let monitor: TopicDeletionMonitor

    /// - Parameter transactionalID: If it is set, each write is a transaction of the last log to claim write access.
    public init(
        _ topic: InternalTopic, client: ClientConfiguration, runtime: ClientRuntime, log: Log,
        transactionalID: Identifier? = nil
    ) {
        reader = TopicReader(topic, client: client, runtime: runtime, log: log)
        writer = TopicWriter(
            topic.name, client: client, runtime: runtime, transactionalID: transactionalID)
        monitor = TopicDeletionMonitor(topic.name, client: client, runtime: runtime, log: log)
        // The offsets of a new topic are unrelated to those of the state that the owner has built.
        monitor.onReplaced = { [reader, writer] in
            reader.close()
            writer.close()
        }
    }

    public var deletion: ClientError? { monitor.deletion }

    /// Creates the topic if necessary and reads it. Transient failures are retried until the log is closed.
    public func start(receive: @escaping (LogEntry, Int64) -> Void, then: @escaping Completion) {
        reader.start(
            receive: { key, value, offset in
                receive(LogEntry(key: key, value: value), offset.rawValue)
            },
            then: { [monitor] error in
                if error == nil { monitor.check() }
                then(error)
            })
    }

    public func readToEnd(then: @escaping Completion) {
        unlessDeleted(reader.readToEnd, then: then)
    }

    public func claimWriteAccess(then: @escaping Completion) {
        unlessDeleted(writer.claim, then: then)
    }

    public func write(_ entries: [LogEntry], then: @escaping Completion) {
        unlessDeleted({ writer.write(entries, then: $0) }, then: then)
    }

    private func unlessDeleted(
        _ operation: (@escaping Completion) -> Void, then: @escaping Completion
    ) {
        if let deletion { return then(deletion) }
        operation { [monitor] error in then(error.map { monitor.deletion ?? $0 }) }
    }

    public func close() {
        monitor.close()
        reader.close()
        writer.close()
    }
}

public import ClientRuntime
internal import Model

/// An ordered log of keyed records, which a worker replays into its state. The log is confined to one event loop.
public protocol RecordLog: AnyObject {
    typealias Completion = (ClientError?) -> Void

    /// The error with which reads and writes fail because the log's topic was deleted, or nil if the topic exists.
    var deletion: ClientError? { get }

    /// Passes all existing and future records to `receive`, with their offsets. `then` runs after the existing records.
    func start(receive: @escaping (LogEntry, Int64) -> Void, then: @escaping Completion)
    /// Calls `then` once all records that were written before this call have been received.
    func readToEnd(then: @escaping Completion)
    /// Fences all other writers of a transactional log. On such a log, this method must succeed before any `write`.
    func claimWriteAccess(then: @escaping Completion)
    /// Appends records. After an error, the records may or may not be in the log.
    func write(_ entries: [LogEntry], then: @escaping Completion)
    func close()
}

/// The in-memory log of a standalone worker. The log delivers each record immediately and stores no records.
public final class MemoryLog: RecordLog {
    private var receive: (LogEntry, Int64) -> Void = { _, _ in }
    private var endOffset: Int64 = 0

    public init() {}

    public var deletion: ClientError? { nil }

    public func start(receive: @escaping (LogEntry, Int64) -> Void, then: @escaping Completion) {
        self.receive = receive
        then(nil)
    }

    public func readToEnd(then: @escaping Completion) { then(nil) }

    public func claimWriteAccess(then: @escaping Completion) { then(nil) }

    public func write(_ entries: [LogEntry], then: @escaping Completion) {
        for entry in entries {
            receive(entry, endOffset)
            endOffset += 1
        }
        then(nil)
    }

    public func close() {}
}

extension CompactedTopic: RecordLog {
    public func start(receive: @escaping (LogEntry, Int64) -> Void, then: @escaping Completion) {
        start(receive: { receive(LogEntry(key: $0, value: $1), $2.rawValue) }, then: then)
    }

    public func write(_ entries: [LogEntry], then: @escaping Completion) {
        write(entries.map { ($0.key, $0.value) }, then: then)
    }
}

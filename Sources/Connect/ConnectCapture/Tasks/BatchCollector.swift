package import ConnectAPI
internal import ConnectDatabase
package import SQLClient

/// The part of a task's `poll` that does not depend on the database: it collects events into batches, writes
/// heartbeats, and decides whether the task reconnects after a failure.
package final class BatchCollector {
    private static let pollTimeout = Duration.milliseconds(500)
    /// How long the task waits for more messages once a batch has events. The wait lets each socket read return more
    /// data.
    private static let linger = Duration.milliseconds(3)
    private static let lingersMax = 4
    private static let holdInterval = Duration.milliseconds(50)
    /// The maximum number of bytes that one poll reads from the database, including changes that the filters exclude.
    private static let batchBytesMax = 1 << 20

    /// The token for the task's connections. An interruption of the task cancels it.
    package let cancellation = SQLCancellation()

    private let writer: EventWriter
    private let context: any TaskContext
    private let batchSize: Int
    private let heartbeatInterval: Duration
    private var nextHeartbeat = Duration.zero
    private var consecutiveFailures = 0

    package init(writer: EventWriter, context: any TaskContext) {
        (self.writer, self.context) = (writer, context)
        batchSize = writer.settings[CaptureKeys.batchSize]
        heartbeatInterval = writer.settings[CaptureKeys.heartbeatInterval]
    }

    /// Runs `fill`, which adds events to the batch. After a failure, this method calls `discardSession` and throws. It
    /// does not throw if the failure is retriable and the batch has events that the task must return first.
    package func collect(_ fill: () throws -> Void, discardSession: () -> Void) throws(ConnectError)
    {
        do throws(ConnectError) {
            writer.now = context.currentTimeMillis
            try context.interruption.runCancellable(cancellation, during: fill)
            consecutiveFailures = 0
        } catch {
            discardSession()
            guard error.isRetriable else { throw error }
            // A widened column needs only a new session, and a backoff would add up for many columns.
            guard writer.settings.widenedColumns.tablesToCopy.isEmpty else { return }
            consecutiveFailures += 1
            let limit = writer.settings[CaptureKeys.retriesMax]
            guard limit < 0 || consecutiveFailures <= limit else {
                throw ConnectError(.failed, error.message, remedy: error.remedy)
            }
            if writer.records.isEmpty { throw error }
            context.log.warn("databaseConnectionLost", ["error": error])
        }
    }

    /// Repeats `step` until the batch is full, the database is idle, or `isUrgent` returns true.
    ///
    /// - Parameter step: Receives the maximum time to wait for the server.
    package func repeatUntilFull(
        step: (Duration) throws -> CaptureStep, isUrgent: () -> Bool = { false }
    ) throws {
        let deadline = context.uptime + Self.pollTimeout
        var (bytes, lingers, wait) = (0, 0, Duration.zero)
        while writer.records.count < batchSize, bytes < Self.batchBytesMax {
            if case .handled(let size) = try step(wait) {
                if wait > .zero { writer.now = context.currentTimeMillis }
                // A step that returns no data may have run slow catalog queries, so check the poll's deadline after
                // such a step.
                if isUrgent() || (size == 0 && context.uptime >= deadline) { break }
                (bytes, wait) = (bytes + size, .zero)
            } else if writer.records.isEmpty {
                wait = deadline - context.uptime
                guard wait > .zero else { break }
            } else {
                guard lingers < Self.lingersMax else { break }
                lingers += 1
                try context.sleep(for: Self.linger)
            }
        }
    }

    /// Waits in place of a batch while the task must not read, for example because a `CutRequest` holds it.
    package func waitWhileHeld() throws { try context.sleep(for: Self.holdInterval) }

    /// Writes a heartbeat record if one is due, after passing `heartbeat.action.query` to `execute`.
    package func sendHeartbeatIfDue(execute: (String) throws -> Void) rethrows {
        guard heartbeatInterval > .zero, context.uptime >= nextHeartbeat else { return }
        let query = writer.settings[CaptureKeys.heartbeatQuery]
        if !query.isEmpty { try execute(query) }
        writer.writeHeartbeat()
        nextHeartbeat = context.uptime + heartbeatInterval
    }

    /// Returns the batch's events, followed by a record that carries only the offset after these events.
    package func takeBatch(endingWith offset: SourceOffset) -> [SourceRecord] {
        var (records, offset) = ([SourceRecord](), offset)
        writer.settings.widenedColumns.store(in: &offset)
        records.reserveCapacity(writer.records.count + 1)
        swap(&records, &writer.records)
        records.append(
            SourceRecord(sourcePartition: writer.partition, sourceOffset: offset, record: nil))
        return records
    }
}

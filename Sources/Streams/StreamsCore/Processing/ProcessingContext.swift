internal import Model
internal import Serialization

/// The base class of processor contexts, which gives a processor access to its task, stores and punctuations. Times are
/// in milliseconds since the Unix epoch. A context may be used only from the callbacks of its task.
public class ProcessingContext {
    /// The name of the processor in the topology.
    public final let processorName: String
    final let task: TaskContext

    init(processorName: String, task: TaskContext) {
        self.processorName = processorName
        self.task = task
    }

    /// The ID of the application (`application.id`).
    public final var applicationID: String { task.options.applicationID }
    /// The processing settings of the application.
    public final var options: ProcessingOptions { task.options }
    /// The ID of the task that runs this processor.
    public final var taskID: StreamTaskID { task.id }

    /// The position of the input record that caused the current call, or nil in a punctuation.
    public final var inputPosition: InputPosition? { task.position }

    /// The largest timestamp that the task has processed, or -1 before the first record.
    public final var streamTime: Int64 { task.streamTime }

    /// The system time at the start of the current batch of records.
    public final var wallClockTime: Int64 { task.wallClockTime }

    /// Returns a store that is connected to this processor, or a global store, which is read-only. Call this method
    /// once, when the processor is created.
    /// - Throws: ``ProcessorError`` if the store is not connected to this processor or has another type.
    public final func store<Store>(_ definition: StoreDefinition<Store>) throws(ProcessorError)
        -> Store
    {
        try store(named: definition.name)
    }

    /// Returns a store by name, such as a store that a DSL operator materialized.
    /// - Throws: ``ProcessorError`` if the store is not connected to this processor or has another type.
    public final func store<Store>(named name: String, as type: Store.Type = Store.self)
        throws(ProcessorError)
        -> Store
    {
        guard let (definition, access) = task.findStore(name, processorName) else {
            throw ProcessorError(
                "Store \(name) is not connected to processor \(processorName). Add the store to the processor."
            )
        }
        guard let store = definition.open(access, as: type) else {
            throw ProcessorError(
                "Store \(name) is not a \(type). Use the types with which the store was defined.")
        }
        return store
    }

    /// Calls `callback` with the current time once per `interval`, which must be at least one millisecond.
    ///
    /// A stream-time punctuation is aligned to the epoch and first runs after the next record. A wall-clock punctuation
    /// first runs after one interval. With an `anchor`, both types run at `anchor + n * interval` (KIP-1146). If
    /// several intervals have passed, the callback runs only once.
    /// - Throws: ``ProcessorError`` for an invalid interval or anchor, or in a global processor.
    @discardableResult
    public final func schedule(
        every interval: Duration, _ type: PunctuationType, anchor: Int64? = nil,
        _ callback: @escaping (_ time: Int64) throws -> Void
    ) throws(ProcessorError) -> Punctuation {
        let interval = interval.inMilliseconds
        guard interval >= 1, anchor ?? 0 >= 0 else {
            throw ProcessorError(
                "A punctuation needs an interval of at least 1 ms and an anchor that is not negative."
            )
        }
        guard task.collector != nil else {
            throw ProcessorError("A global processor cannot schedule punctuations.")
        }
        let (queue, now, start) =
            switch type {
            case .streamTime: (task.streamTimePunctuations, streamTime, Int64(0))
            case .wallClock:
                (task.wallClockPunctuations, wallClockTime, wallClockTime.saturatingAdd(interval))
            }
        let punctuation = Punctuation(
            processor: processorName, dueTime: anchor ?? start, interval: interval,
            callback: callback)
        if let anchor, anchor < now { punctuation.advance(past: now) }
        queue.add(punctuation)
        return punctuation
    }

    /// Requests that the task commit soon after it has processed the current record.
    public final func requestCommit() { task.isCommitRequested = true }

    /// Counts the current record as dropped, and reports the reason to the application's log.
    public final func recordDropped(_ reason: @autoclosure () -> String) {
        task.reportDroppedRecord(in: processorName, at: task.position, reason: reason())
    }

    /// Registers a callback that receives the new stream time whenever stream time advances because no input arrives
    /// (see ``ProcessingOptions/quietInputTimeout``). Callbacks run in topology order and may forward records.
    public final func onQuietInput(_ callback: @escaping (_ streamTime: Int64) throws -> Void) {
        task.quietInputHooks.append((processorName, callback))
    }

    /// Calls `callback` in every commit, after the record caches were flushed. The callback may write to stores.
    package final func beforeCommit(_ callback: @escaping () throws -> Void) {
        task.commitHooks.append((processorName, { _ in try callback() }))
    }

    /// Calls `flush` in every commit, after all caches and `beforeCommit` callbacks have forwarded their records. Only
    /// sinks and stateless processors may receive the records that `flush` forwards.
    package final func flushOutputBeforeCommit(_ flush: @escaping () throws -> Void) {
        task.outputFlushHooks.append((processorName, { _ in try flush() }))
    }

    /// Returns the object that the processors of this task share under `name`. The first call creates the object.
    package final func sharedObject<Object: AnyObject>(_ name: String, make: () throws -> Object)
        rethrows -> Object
    {
        if let object = task.sharedObjects[name] as? Object { return object }
        let object = try make()
        task.sharedObjects[name] = object
        return object
    }

    /// A value that is committed with the task's input offsets (Kafka's `ProcessorMetadata`). The value must never
    /// decrease.
    package final subscript(metadata key: String) -> Int64? {
        get { task.processorMetadata[key] }
        set { task.processorMetadata[key] = newValue }
    }

    /// The position, timestamp and headers of the current record. An operator that emits a buffered record sets the
    /// context with which that record was buffered, and restores the previous context afterwards.
    package final var recordContext: RecordContext {
        get { task.stores.record }
        set { task.stores.record = newValue }
    }

    /// Connects a downstream node. Only contexts that forward records override this method.
    func connect(_ child: any AnyProcessorNode) {}
}

/// The context of a ``Processor`` that forwards records with keys of type `Key` and values of type `Value`.
public final class ProcessorContext<Key, Value>: ProcessingContext {
    private var children: [ProcessorNode<Key, Value>] = []
    /// The child if there is exactly one, as in most topologies. Forwarding to that child needs no loop over an array.
    private var onlyChild: ProcessorNode<Key, Value>?

    /// Forwards a record to all child nodes in the order in which they were added, and returns when they have processed
    /// the record. While the producer's buffer is full, this method waits for the brokers.
    /// - Throws: ``ProcessorError`` or ``StreamsError``. The calling processor must not catch these errors.
    public func forward(_ record: StreamRecord<Key, Value>) throws {
        let previous = try enterRecordContext(timestamp: record.timestamp, headers: record.headers)
        defer { restoreRecordContext(previous) }
        if let onlyChild { return try onlyChild.receive(record) }
        for child in children { try child.receive(record) }
    }

    /// Forwards a record only to the child node called `name`.
    /// - Throws: ``ProcessorError`` or ``StreamsError``. The calling processor must not catch these errors.
    public func forward(_ record: StreamRecord<Key, Value>, to name: String) throws {
        let previous = try enterRecordContext(timestamp: record.timestamp, headers: record.headers)
        defer { restoreRecordContext(previous) }
        guard let child = children.first(where: { $0.name == name }) else {
            throw ProcessorError("\(name) is not a child of processor \(processorName).")
        }
        try child.receive(record)
    }

    override func connect(_ child: any AnyProcessorNode) {
        guard let child = child as? ProcessorNode<Key, Value> else {
            preconditionFailure(
                "Topology must reject a node whose record types differ from its parent's types")
        }
        children.append(child)
        onlyChild = children.count == 1 ? child : nil
    }

    /// Sets the task's current timestamp and headers for a forwarded record, as Kafka does. Returns the previous
    /// timestamp and headers, or nil if they have not changed.
    @inline(__always)
    private func enterRecordContext(timestamp: Int64, headers: [RecordHeader])
        throws(ProcessorError) -> (
            Int64, [RecordHeader]
        )?
    {
        guard task.canForward else {
            throw ProcessorError(
                "A processor cannot forward records while it is being created or closed.")
        }
        let stores = task.stores
        if timestamp == stores.record.timestamp, headers.isEmpty, stores.record.headers.isEmpty {
            return nil
        }
        guard timestamp >= 0 else {
            throw ProcessorError("The forwarded timestamp \(timestamp) is negative.")
        }
        defer { (stores.record.timestamp, stores.record.headers) = (timestamp, headers) }
        return (stores.record.timestamp, stores.record.headers)
    }

    @inline(__always)
    private func restoreRecordContext(_ previous: (Int64, [RecordHeader])?) {
        if let previous { (task.stores.record.timestamp, task.stores.record.headers) = previous }
    }
}

/// The context through which a ``FixedKeyProcessor`` accesses its task and forwards records.
public final class FixedKeyProcessorContext<Key, Value>: ProcessingContext {
    private let base: ProcessorContext<Key, Value>

    package init(_ base: ProcessorContext<Key, Value>) {
        self.base = base
        super.init(processorName: base.processorName, task: base.task)
    }

    /// Forwards a record to the child node called `name`, or to all child nodes if `name` is nil.
    /// - Throws: ``ProcessorError`` or ``StreamsError``. The calling processor must not catch these errors.
    public func forward(_ record: FixedKeyRecord<Key, Value>, to name: String? = nil) throws {
        let record = StreamRecord(
            key: record.key, value: record.value, timestamp: record.timestamp,
            headers: record.headers)
        if let name { try base.forward(record, to: name) } else { try base.forward(record) }
    }
}

/// The type-erased interface of a processor node or a sink node in one task.
protocol AnyProcessorNode: AnyObject {
    var name: String { get }
    func close() throws
}

/// A processor or a sink in one task. The node applies the processing error handler, so that a skipped record affects
/// only this node and its descendants.
final class ProcessorNode<Key, Value>: AnyProcessorNode {
    let name: String
    private let processor: any Processor<Key, Value>
    /// The processor's `process` method. For a `ClosureProcessor`, this is the closure itself, because the compiler
    /// cannot specialize a call through the protocol.
    private let process: (StreamRecord<Key, Value>) throws -> Void
    private let task: TaskContext

    init(_ processor: any Processor<Key, Value>, name: String, task: TaskContext) {
        self.processor = processor
        process = (processor as? ClosureProcessor<Key, Value>)?.body ?? processor.process
        self.name = name
        self.task = task
    }

    func receive(_ record: StreamRecord<Key, Value>) throws {
        do {
            try process(record)
        } catch {
            try task.handle(error, as: .processing, in: name)
        }
    }

    func close() throws { try processor.close() }
}

/// A step of a topology, which receives one record at a time.
///
/// Each task restores its stores, then creates its own processor instance and passes it a ``ProcessorContext``. The
/// processor's initializer should look up its stores and schedule its punctuations.
///
///     struct Counter: Processor {
///         let context: ProcessorContext<String, Int64>
///         let counts: KeyValueStore<String, Int64>
///
///         func process(_ record: StreamRecord<String, String>) throws {
///             guard let key = record.key else { return }
///             let count = try (counts.get(key) ?? 0) + 1
///             try counts.put(key, count)
///             try context.forward(record.withValue(count))
///         }
///     }
public protocol Processor<Key, Value>: SendableMetatype {
    /// The key type of the input records.
    associatedtype Key
    /// The value type of the input records.
    associatedtype Value

    /// Processes a record.
    /// - Throws: Any error, which the task passes to ``ProcessingOptions/processingErrorHandler``.
    func process(_ record: StreamRecord<Key, Value>) throws

    /// Releases the processor's resources when its task closes. This method must not forward records or write to
    /// stores.
    /// - Throws: Any error, which the task reports as a ``StreamsError`` of the kind `lifecycle`.
    func close() throws
}

extension Processor {
    /// Does nothing. This default implementation suits a processor that has no resources to release.
    public func close() {}
}

/// A processor that cannot change keys, so that no repartitioning is needed after it (KIP-820).
public protocol FixedKeyProcessor<Key, Value>: SendableMetatype {
    /// The key type of the input records.
    associatedtype Key
    /// The value type of the input records.
    associatedtype Value

    /// Processes a record.
    /// - Throws: Any error, which the task passes to ``ProcessingOptions/processingErrorHandler``.
    func process(_ record: FixedKeyRecord<Key, Value>) throws

    /// Releases the processor's resources when its task closes. This method must not forward records or write to
    /// stores.
    /// - Throws: Any error, which the task reports as a ``StreamsError`` of the kind `lifecycle`.
    func close() throws
}

extension FixedKeyProcessor {
    /// Does nothing. This default implementation suits a processor that has no resources to release.
    public func close() {}
}

/// A processor that calls a closure for each record.
public struct ClosureProcessor<Key, Value>: Processor {
    @usableFromInline let body: (StreamRecord<Key, Value>) throws -> Void

    /// Creates a processor that calls `body` with each record.
    @inlinable
    public init(_ body: @escaping (StreamRecord<Key, Value>) throws -> Void) { self.body = body }

    /// Calls the processor's closure with `record`.
    /// - Throws: The error of the closure.
    @inlinable
    public func process(_ record: StreamRecord<Key, Value>) throws { try body(record) }
}

/// A decorator of every processor in a topology, for example for tracing (KIP-1112).
public protocol ProcessorWrapper: Sendable {
    /// Returns the processor that runs in place of `processor`. `context.processorName` identifies it.
    func wrap<Key, Value>(_ processor: any Processor<Key, Value>, context: ProcessingContext)
        -> any Processor<Key, Value>
}

/// An adapter that lets a `FixedKeyProcessor` run as a regular `Processor`.
struct FixedKeyAdapter<Base: FixedKeyProcessor>: Processor {
    let base: Base

    func process(_ record: StreamRecord<Base.Key, Base.Value>) throws {
        try base.process(FixedKeyRecord(record))
    }
    func close() throws { try base.close() }
}

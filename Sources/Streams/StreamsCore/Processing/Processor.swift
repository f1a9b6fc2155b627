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

/// A decorator of every processor and every store in a topology, for example for tracing (KIP-1112).
public protocol ProcessorWrapper: Sendable {
    /// Returns the processor that runs in place of `processor`. `context.processorName` identifies it.
    func wrap<Key, Value>(_ processor: any Processor<Key, Value>, context: ProcessingContext)
        -> any Processor<Key, Value>

    /// Returns the definition that the application uses in place of `store`. `processors` names the processors that
    /// are connected to the store. The method is called once for each store, before any task starts.
    ///
    /// The result can have other serdes, another backend, and other cache and changelog settings. Use
    /// ``StoreDefinition/withSupplier(_:)`` to decorate or replace the backend. The name, the windows, the retention
    /// and the header format must stay the same, or else the application fails to start with a ``TopologyError``.
    func wrapStore<Store>(_ store: StoreDefinition<Store>, processors: [String])
        -> StoreDefinition<Store>
}

extension ProcessorWrapper {
    /// Returns `store` unchanged.
    public func wrapStore<Store>(_ store: StoreDefinition<Store>, processors: [String])
        -> StoreDefinition<Store>
    { store }
}

/// An adapter that lets a `FixedKeyProcessor` run as a regular `Processor`.
struct FixedKeyAdapter<Base: FixedKeyProcessor>: Processor {
    let base: Base

    func process(_ record: StreamRecord<Base.Key, Base.Value>) throws {
        try base.process(FixedKeyRecord(record))
    }
    func close() throws { try base.close() }
}

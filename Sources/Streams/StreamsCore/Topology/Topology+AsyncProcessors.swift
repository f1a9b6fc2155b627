extension Topology {
    /// Adds a processor that calls an asynchronous function for each record, including tombstones, and forwards the
    /// records that the function returns.
    ///
    ///     let priced = try topology.addAsyncProcessor("price", parents: [orders]) { record in
    ///         [record.withValue(try await prices.total(of: record.value))]
    ///     }
    ///
    /// Calls for different keys run concurrently, and calls for the same key run one after another. Each task forwards
    /// the results in the order of its input records, and commits an offset only after it has forwarded the results of
    /// all earlier records. When a task closes without a commit, its calls are cancelled and their results are
    /// discarded. The function can therefore run more than once for a record, also under exactly-once.
    ///
    /// The function does not run on the task's thread, so it has no access to stores. An error that the function throws
    /// goes to ``ProcessingOptions/processingErrorHandler``, and so does an ``AsyncTimeoutError``.
    ///
    /// - Throws: ``TopologyError`` if the name is taken, or a parent or an option is invalid.
    @discardableResult
    public mutating func addAsyncProcessor<
        Key: Hashable & Sendable, Value: Sendable, NewKey: Sendable, NewValue: Sendable
    >(
        _ name: String, parents: [TopologyNode<Key, Value>], options: AsyncOptions = AsyncOptions(),
        _ process:
            @escaping @Sendable (StreamRecord<Key, Value>) async throws -> [StreamRecord<
                NewKey, NewValue
            >]
    ) throws(TopologyError) -> TopologyNode<NewKey, NewValue> {
        guard options.isValid else {
            throw TopologyError(
                "The options of processor \(name) are not valid. Use a maxConcurrency from 1 to 10,000, and a timeout "
                    + "from 1 ms to 1 hour.")
        }
        return try addProcessor(name, parents: parents) {
            (context: ProcessorContext<NewKey, NewValue>) in
            AsyncProcessor<Key, Value>(context: context, options: options, body: process)
        }
    }
}

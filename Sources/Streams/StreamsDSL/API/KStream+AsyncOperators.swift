public import StreamsCore

extension KStream where Key: Hashable & Sendable, Value: Sendable {
    /// Replaces the value of each record with the result of an asynchronous function, such as a request to a service.
    /// The key stays, so no repartitioning follows.
    ///
    ///     orders.mapValuesAsync(AsyncOptions(maxConcurrency: 64)) { _, order -> PricedOrder? in
    ///         guard let order else { return nil }
    ///         return try await prices.price(order)
    ///     }
    ///
    /// `transform` receives every record, including tombstones. A nil result produces a tombstone. The results keep the
    /// order of the input records. `Topology.addAsyncProcessor` describes concurrency, commits and errors.
    public func mapValuesAsync<NewValue: Sendable>(
        _ options: AsyncOptions = AsyncOptions(), named: String? = nil,
        _ transform: @escaping @Sendable (Key?, Value?) async throws -> NewValue?
    ) -> KStream<Key, NewValue> {
        let name = graph.name("KSTREAM-MAPVALUESASYNC-", given: named)
        let next = addAsyncStep(name, options: options, traits: .changesValue) {
            (record: StreamRecord<Key, Value>) -> [StreamRecord<Key, NewValue>] in
            [record.withValue(try await transform(record.key, record.value))]
        }
        return continuedStream(by: next, serdes: SerdePair(serdes.key))
    }

    /// Replaces each record with the records that an asynchronous function returns. A later aggregation or join
    /// repartitions the stream.
    ///
    /// `process` receives every record, including tombstones. The results keep the order of the input records.
    /// `Topology.addAsyncProcessor` describes concurrency, commits and errors.
    public func processAsync<NewKey: Sendable, NewValue: Sendable>(
        _ options: AsyncOptions = AsyncOptions(), named: String? = nil,
        _ process:
            @escaping @Sendable (StreamRecord<Key, Value>) async throws -> [StreamRecord<
                NewKey, NewValue
            >]
    ) -> KStream<NewKey, NewValue> {
        let name = graph.name("KSTREAM-PROCESSASYNC-", given: named)
        let next = addAsyncStep(
            name, options: options, traits: [.changesKey, .changesValue], process)
        return rekeyedStream(by: next, serdes: SerdePair())
    }

    private func addAsyncStep<NewKey: Sendable, NewValue: Sendable>(
        _ name: String, options: AsyncOptions, traits: GraphNode.Traits,
        _ process:
            @escaping @Sendable (StreamRecord<Key, Value>) async throws -> [StreamRecord<
                NewKey, NewValue
            >]
    ) -> GraphNode {
        graph.add(name, after: [node], traits: traits) { topology, node in
            try Topology.checkResultTypes([NewKey.self, NewValue.self], of: name)
            let parents = node.parentNames.map(TopologyNode<Key, Value>.init(named:))
            try topology.addAsyncProcessor(name, parents: parents, options: options, process)
        }
    }
}

public import Serialization
public import StreamsCore

/// An unbounded sequence of independent records.
///
/// Any record can have a null key or a null value (a tombstone). As in Kafka Streams, the closure of a stateless
/// operator receives every record, so its parameters are optional. A closure that returns nil produces a null key or a
/// tombstone.
///
///     changes.filter { _, order in order != nil }                  // Removes tombstones.
///     changes.mapValues { order in order?.total }                  // Keeps tombstones.
///     changes.mapValues { try $0.requireNonNull().total }          // Fails on a tombstone.
///
/// An error that a closure throws goes to the application's processing error handler. A trap, such as `!` on nil, ends
/// the process.
///
/// `named` replaces the generated name of an operator's processor.
public struct KStream<Key, Value> {
    let graph: LogicalGraph
    let node: GraphNode
    let serdes: SerdePair<Key, Value>
    /// The names of the source nodes from which this stream receives records.
    let sources: [String]
    /// True if an upstream operator may have changed the key, so that a stateful operator must repartition first.
    let isRekeyed: Bool
    /// The repartition topic that the unnamed joins of this stream share.
    let joinRepartition = SharedRepartition()

    /// Keeps the records for which `isIncluded` returns true.
    @inlinable
    public func filter(
        named: String? = nil,
        @OperatorResult<Bool> _ isIncluded: @escaping @Sendable (Key?, Value?) throws -> Bool
    ) -> KStream {
        addRecordPreservingStep("KSTREAM-FILTER-", named: named) { record, context in
            if try isIncluded(record.key, record.value) { try context.forward(record) }
        }
    }

    /// Removes the records for which `isExcluded` returns true.
    @inlinable
    public func filterNot(
        named: String? = nil,
        @OperatorResult<Bool> _ isExcluded: @escaping @Sendable (Key?, Value?) throws -> Bool
    ) -> KStream {
        filter(named: named) { try !isExcluded($0, $1) }
    }

    /// Replaces the value of each record. The key stays, so no repartitioning follows.
    @inlinable
    public func mapValues<NewValue>(
        named: String? = nil,
        @OperatorResult<NewValue?> _ transform: @escaping @Sendable (Value?) throws -> NewValue?
    ) -> KStream<Key, NewValue> {
        mapValuesWithKey(named: named) { try transform($1) }
    }

    /// Replaces the value of each record with a function of its key and value. No repartitioning follows.
    @inlinable
    public func mapValuesWithKey<NewValue>(
        named: String? = nil,
        @OperatorResult<NewValue?> _ transform:
            @escaping @Sendable (Key?, Value?) throws -> NewValue?
    ) -> KStream<Key, NewValue> {
        addValueStep("KSTREAM-MAPVALUES-", named: named) {
            (record, context: ProcessorContext<Key, NewValue>) in
            try context.forward(record.withValue(transform(record.key, record.value)))
        }
    }

    /// Replaces each record with one record for each returned value. The key stays, so no repartitioning follows.
    @inlinable
    public func flatMapValues<NewValue>(
        named: String? = nil,
        @OperatorResult<[NewValue?]> _ transform: @escaping @Sendable (Value?) throws -> [NewValue?]
    ) -> KStream<Key, NewValue> {
        flatMapValuesWithKey(named: named) { try transform($1) }
    }

    /// Replaces each record with one record for each value that `transform` computes from the record's key and value.
    /// No repartitioning follows.
    @inlinable
    public func flatMapValuesWithKey<NewValue>(
        named: String? = nil,
        @OperatorResult<[NewValue?]> _ transform:
            @escaping @Sendable (Key?, Value?) throws -> [NewValue?]
    ) -> KStream<Key, NewValue> {
        addValueStep("KSTREAM-FLATMAPVALUES-", named: named) {
            (record, context: ProcessorContext<Key, NewValue>) in
            for value in try transform(record.key, record.value) {
                try context.forward(record.withValue(value))
            }
        }
    }

    /// Replaces the key and the value of each record. A later aggregation or join repartitions the stream.
    @inlinable
    public func map<NewKey, NewValue>(
        named: String? = nil,
        @OperatorResult<(NewKey?, NewValue?)> _ transform:
            @escaping @Sendable (Key?, Value?) throws -> (NewKey?, NewValue?)
    ) -> KStream<NewKey, NewValue> {
        addRekeyingStep("KSTREAM-MAP-", named: named) {
            (record, context: ProcessorContext<NewKey, NewValue>) in
            let (key, value) = try transform(record.key, record.value)
            try context.forward(record.withKey(key).withValue(value))
        }
    }

    /// Replaces each record with the records that `transform` returns. A later aggregation or join repartitions the
    /// stream.
    @inlinable
    public func flatMap<NewKey, NewValue>(
        named: String? = nil,
        @OperatorResult<[(NewKey?, NewValue?)]> _ transform:
            @escaping @Sendable (Key?, Value?) throws -> [(NewKey?, NewValue?)]
    ) -> KStream<NewKey, NewValue> {
        addRekeyingStep("KSTREAM-FLATMAP-", named: named) {
            (record, context: ProcessorContext<NewKey, NewValue>) in
            for (key, value) in try transform(record.key, record.value) {
                try context.forward(record.withKey(key).withValue(value))
            }
        }
    }

    /// Replaces the key of each record. A later aggregation or join repartitions the stream.
    @inlinable
    public func selectKey<NewKey>(
        named: String? = nil,
        @OperatorResult<NewKey?> _ select: @escaping @Sendable (Key?, Value?) throws -> NewKey?
    ) -> KStream<NewKey, Value> {
        addKeySelectingStep(named: named) { (record, context: ProcessorContext<NewKey, Value>) in
            try context.forward(record.withKey(select(record.key, record.value)))
        }
    }

    /// Calls `action` with each record and forwards the record. After a failure, `action` can receive a record again.
    public func peek(
        named: String? = nil, _ action: @escaping @Sendable (Key?, Value?) throws -> Void
    ) -> KStream {
        addRecordPreservingStep("KSTREAM-PEEK-", named: named) { record, context in
            try action(record.key, record.value)
            try context.forward(record)
        }
    }

    /// Calls `action` with each record. After a failure, `action` can receive a record again.
    public func forEach(
        named: String? = nil, _ action: @escaping @Sendable (Key?, Value?) throws -> Void
    ) {
        _ = addStep("KSTREAM-FOREACH-", named: named) {
            (record, _: ProcessorContext<Never, Never>) in
            try action(record.key, record.value)
        }
    }

    /// Writes a line `[label]: key, value` for each record. The label defaults to the name of the upstream processor.
    public func print(
        label: String? = nil, named: String? = nil,
        to write: @escaping @Sendable (String) throws -> Void = { Swift.print($0) }
    ) {
        let label = label ?? node.name
        _ = addStep("KSTREAM-PRINTER-", named: named) {
            (record, _: ProcessorContext<Never, Never>) in
            let (key, value) = (record.key.map { "\($0)" }, record.value.map { "\($0)" })
            try write("[\(label)]: \(key ?? "null"), \(value ?? "null")")
        }
    }

    /// Merges this stream with `other`. The records of each input stream keep their relative order.
    public func merge(_ other: KStream, named: String? = nil) -> KStream {
        let name = graph.name("KSTREAM-MERGE-", given: named)
        let merged = graph.add(name, after: [node, other.node], traits: .merges) { topology, node in
            try topology.addPassThrough(
                name, parents: node.parentNames, of: StreamRecord<Key, Value>.self)
        }
        merged.outputType = ObjectIdentifier(StreamRecord<Key, Value>.self)
        return KStream(
            graph: graph, node: merged,
            serdes: other.serdes.overridingSerdes(key: serdes.key, value: serdes.value),
            sources: sources + other.sources, isRekeyed: isRekeyed || other.isRekeyed)
    }

    // MARK: Processor API

    /// Applies a processor, which each task creates with `make`. A later aggregation or join repartitions the stream.
    ///
    /// This method adds `stores` to the topology and connects them. `storeNames` names existing stores to connect.
    @discardableResult
    public func process<P: Processor, NewKey, NewValue>(
        stores: [any AnyStoreDefinition] = [], storeNames: [String] = [], named: String? = nil,
        _ make: @escaping @Sendable (ProcessorContext<NewKey, NewValue>) throws -> P
    ) -> KStream<NewKey, NewValue> where P.Key == Key, P.Value == Value {
        let name = named ?? graph.name("KSTREAM-PROCESSOR-")
        let next = graph.add(name, after: [node], traits: [.changesKey, .changesValue]) {
            topology, node in
            let parents = node.parentNames.map(TopologyNode<Key, Value>.init(named:))
            try topology.addProcessor(name, parents: parents, stores: stores, make)
            try topology.connect(processor: name, toStores: storeNames)
        }
        return rekeyedStream(by: next, serdes: SerdePair())
    }

    /// Applies a processor that cannot change keys, so that no repartitioning follows (KIP-820).
    @discardableResult
    public func processValues<P: FixedKeyProcessor, NewValue>(
        stores: [any AnyStoreDefinition] = [], storeNames: [String] = [], named: String? = nil,
        _ make: @escaping @Sendable (FixedKeyProcessorContext<Key, NewValue>) throws -> P
    ) -> KStream<Key, NewValue> where P.Key == Key, P.Value == Value {
        let name = named ?? graph.name("KSTREAM-PROCESSVALUES-")
        let next = graph.add(name, after: [node], traits: .changesValue) { topology, node in
            let parents = node.parentNames.map(TopologyNode<Key, Value>.init(named:))
            try topology.addFixedKeyProcessor(name, parents: parents, stores: stores, make)
            try topology.connect(processor: name, toStores: storeNames)
        }
        return continuedStream(by: next, serdes: SerdePair(serdes.key))
    }

    // MARK: Topics and tables

    /// Writes the stream to a topic, which must exist. By default, the hash of the key selects the partition.
    public func to(
        _ topic: String, key: Serde<Key>? = nil, value: Serde<Value>? = nil,
        partitioner: StreamPartitioner<Key, Value>? = nil, named: String? = nil
    ) {
        let name = graph.name("KSTREAM-SINK-", given: named)
        let serdes = serdes.overridingSerdes(key: key, value: value)
        graph.add(name, after: [node]) { topology, node in
            let (key, value) = try serdes.requireSerde(by: "The sink of topic \(topic)")
            try topology.addSink(
                name, topic: topic, parents: node.parentNames.map(TopologyNode.init(named:)),
                key: key, value: value, partitioner: partitioner ?? key.defaultPartitioner())
        }
    }

    /// Writes each record to the topic that `topic` returns for it (KIP-303). The topics must exist.
    public func route(
        key: Serde<Key>? = nil, value: Serde<Value>? = nil,
        partitioner: StreamPartitioner<Key, Value>? = nil, named: String? = nil,
        @OperatorResult<String> to topic:
            @escaping @Sendable (StreamRecord<Key, Value>, InputPosition?) throws -> String
    ) {
        let name = graph.name("KSTREAM-SINK-", given: named)
        let serdes = serdes.overridingSerdes(key: key, value: value)
        graph.add(name, after: [node]) { topology, node in
            let (key, value) = try serdes.requireSerde(by: "Sink \(name)")
            try topology.addSink(
                name, parents: node.parentNames.map(TopologyNode.init(named:)), key: key,
                value: value, partitioner: partitioner ?? key.defaultPartitioner(),
                topicExtractor: topic)
        }
    }

    /// Passes the stream through an internal topic, so that the stream is partitioned by its current key (KIP-221). If
    /// `partitions` is nil, the partition count is derived from the upstream topics.
    public func repartition(
        named: String? = nil, partitions: Int32? = nil, key: Serde<Key>? = nil,
        value: Serde<Value>? = nil, partitioner: StreamPartitioner<Key, Value>? = nil
    ) -> KStream {
        let topic = Repartition(
            baseName: named ?? graph.name("KSTREAM-REPARTITION-"),
            serdes: serdes.overridingSerdes(key: key, value: value), partitioner: partitioner,
            partitions: partitions, isExplicit: true)
        return repartitionedStream(through: topic.makeNode(in: graph), serdes: topic.serdes)
    }

    /// Interprets the stream as the changelog of a table (KIP-523). Records without a key are dropped.
    public func toTable(as materialized: Materialized<Key, Value>? = nil, named: String? = nil)
        -> KTable<Key, Value>
    {
        let name = graph.name("KSTREAM-TOTABLE-", given: named)
        let store = graph.store(materialized, inheriting: serdes, prefix: "KSTREAM-TOTABLE-")
        var input = self
        if isRekeyed {
            let topic = Repartition(baseName: name, serdes: store.serdes)
            input = repartitionedStream(through: topic.makeNode(in: graph), serdes: store.serdes)
        }
        let table = SourceTable(store)
        let next = graph.add(name, after: [input.node]) { topology, node in
            try table.write(name, parents: node.parentNames, to: &topology)
        }
        return table.makeTable(
            graph: graph, node: next, serdes: store.serdes, sources: input.sources)
    }
}

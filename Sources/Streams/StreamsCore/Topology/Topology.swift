public import Serialization

/// A graph of sources, processors and sinks, with the stores that the processors use.
///
///     var topology = Topology()
///     let words = try topology.addSource("words", topics: "words", key: .string, value: .string)
///     let counted = try topology.addProcessor("count", parents: [words], stores: [counts]) { context in
///         Counter(context: context, counts: try context.store(counts))
///     }
///     try topology.addSink("counts", topic: "counts", parents: [counted], key: .string, value: .int64)
///
/// A parent must be added before its children, so the graph has no cycles.
public struct Topology: Sendable {
    /// The wrapper that decorates every processor and every store of the topology (KIP-1112).
    public var processorWrapper: (any ProcessorWrapper)?

    private(set) var nodes: [NodeDefinition] = []
    private(set) var stores: [String: ErasedStoreDefinition] = [:]
    /// A map from the name of each global store to the name of its source node.
    private(set) var globalSources: [String: String] = [:]
    /// A map from store name to input topic, for the stores that use an input topic as their changelog.
    private(set) var sourceChangelogs: [String: String] = [:]
    private(set) var internalTopics: [String: (partitions: Int32?, configs: [String: String])] = [:]
    private(set) var copartitionedSources: [[String]] = []

    /// Creates an empty topology.
    public init() {}

    // MARK: Sources

    package var sourceNames: [String] { nodes.filter { $0.sourceTopics != nil }.map(\.name) }

    /// Adds a source. An `offsetReset` or a `timestampExtractor` that is nil defaults to the application's setting.
    /// - Throws: ``TopologyError`` if the name is taken, or a topic is invalid or already has a source.
    @discardableResult
    public mutating func addSource<Key, Value>(
        _ name: String, topics: SourceTopics, key: Serde<Key>, value: Serde<Value>,
        offsetReset: SourceOffsetReset? = nil,
        timestampExtractor: TimestampExtractor<Key, Value>? = nil
    ) throws(TopologyError) -> TopologyNode<Key, Value> {
        try checkNameIsUnused(name)
        try checkTopicsAreUnread(topics, by: name)
        let role = NodeDefinition.Role.source(topics, offsetReset) { task in
            let context = ProcessorContext<Key, Value>(processorName: name, task: task)
            return (
                context,
                {
                    TypedSourceReader(
                        topic: $0, context: context, keySerde: key, valueSerde: value,
                        extractor: timestampExtractor
                    ).erased
                }
            )
        }
        nodes.append(
            NodeDefinition(
                name: name, role: role, outputType: ObjectIdentifier(StreamRecord<Key, Value>.self))
        )
        return TopologyNode(named: name)
    }

    // MARK: Processors

    /// Adds a processor and connects `stores` to it. Each task calls `make` once.
    /// - Throws: ``TopologyError`` if the name is taken, or a parent or a store is invalid.
    @discardableResult
    public mutating func addProcessor<P: Processor, Key, Value>(
        _ name: String, parents: [TopologyNode<P.Key, P.Value>],
        stores: [any AnyStoreDefinition] = [],
        _ make: @escaping @Sendable (ProcessorContext<Key, Value>) throws -> P
    ) throws(TopologyError) -> TopologyNode<Key, Value> {
        try checkNameIsUnused(name)
        try checkParents(parents, of: name)
        for store in stores { try addStore(store) }
        let role = NodeDefinition.Role.processor { task, wrapper in
            let context = ProcessorContext<Key, Value>(processorName: name, task: task)
            let processor: any Processor<P.Key, P.Value> = try make(context)
            let wrapped = wrapper?.wrap(processor, context: context) ?? processor
            return (context, ProcessorNode<P.Key, P.Value>(wrapped, name: name, task: task))
        }
        nodes.append(
            NodeDefinition(
                name: name, role: role, parents: parents.map(\.name),
                outputType: ObjectIdentifier(StreamRecord<Key, Value>.self)))
        try connect(processor: name, toStores: stores.map(\.name))
        return TopologyNode(named: name)
    }

    /// Adds a processor that cannot change keys, and connects `stores` to it. Each task calls `make` once.
    /// - Throws: ``TopologyError`` if the name is taken, or a parent or a store is invalid.
    @discardableResult
    public mutating func addFixedKeyProcessor<P: FixedKeyProcessor, Value>(
        _ name: String, parents: [TopologyNode<P.Key, P.Value>],
        stores: [any AnyStoreDefinition] = [],
        _ make: @escaping @Sendable (FixedKeyProcessorContext<P.Key, Value>) throws -> P
    ) throws(TopologyError) -> TopologyNode<P.Key, Value> {
        try addProcessor(name, parents: parents, stores: stores) {
            (context: ProcessorContext<P.Key, Value>) in
            FixedKeyAdapter(base: try make(FixedKeyProcessorContext(context)))
        }
    }

    // MARK: Sinks

    /// Adds a sink that writes to `topic`. Without a partitioner, records are partitioned by the hash of their key.
    /// - Throws: ``TopologyError`` if the name is taken, or a parent or the topic name is invalid.
    public mutating func addSink<Key, Value>(
        _ name: String, topic: String, parents: [TopologyNode<Key, Value>], key: Serde<Key>,
        value: Serde<Value>,
        partitioner: StreamPartitioner<Key, Value>? = nil
    ) throws(TopologyError) {
        try Self.checkTopicName(topic, of: "topic")
        try addSink(name, topic: topic, parents: parents) { task, resolved in
            SinkProcessor(
                name: name, task: task, topic: resolved ?? topic, topicExtractor: nil,
                keySerde: key,
                valueSerde: value, partitioner: partitioner)
        }
    }

    /// Adds a sink that chooses a topic for each record (KIP-303). The topics must exist.
    /// - Throws: ``TopologyError`` if the name is taken, or a parent is invalid.
    public mutating func addSink<Key, Value>(
        _ name: String, parents: [TopologyNode<Key, Value>], key: Serde<Key>, value: Serde<Value>,
        partitioner: StreamPartitioner<Key, Value>? = nil,
        topicExtractor:
            @escaping @Sendable (StreamRecord<Key, Value>, InputPosition?) throws -> String
    ) throws(TopologyError) {
        try addSink(name, topic: nil, parents: parents) { task, _ in
            SinkProcessor(
                name: name, task: task, topic: "", topicExtractor: topicExtractor, keySerde: key,
                valueSerde: value,
                partitioner: partitioner)
        }
    }

    private mutating func addSink<Key, Value>(
        _ name: String, topic: String?, parents: [TopologyNode<Key, Value>],
        make: @escaping @Sendable (TaskContext, String?) -> SinkProcessor<Key, Value>
    ) throws(TopologyError) {
        try checkNameIsUnused(name)
        try checkParents(parents, of: name)
        let role = NodeDefinition.Role.sink(topic: topic) {
            ProcessorNode(ClosureProcessor(make($0, $1).process), name: name, task: $0)
        }
        nodes.append(NodeDefinition(name: name, role: role, parents: parents.map(\.name)))
    }

    // MARK: Stores

    /// Adds a store and connects it to `processors`. Adding the same definition again has no effect.
    /// - Throws: ``TopologyError`` if the definition is invalid, or a different store has the same name.
    public mutating func addStore(
        _ definition: any AnyStoreDefinition, connectedTo processors: [String] = []
    )
        throws(TopologyError)
    {
        let store = definition.erased
        let name = definition.name
        try Self.checkTopicName(name, of: "store")
        guard store.configuration.kind.retention ?? 0 >= 0 else {
            throw TopologyError("The retention period of store \(name) is negative.")
        }
        if case .window(let size, let retention, _) = store.configuration.kind,
            size < 0 || size > retention
        {
            throw TopologyError(
                "The window size of store \(name) must be between zero and its retention period.")
        }
        if let existing = stores[name] {
            guard existing.configuration == store.configuration,
                existing.storeType == store.storeType
            else {
                throw TopologyError(
                    "A different store named \(name) was already added. Rename one of the two stores."
                )
            }
        } else {
            stores[name] = store
        }
        for processor in processors { try connect(processor: processor, toStores: [name]) }
    }

    /// Gives a processor access to stores. Processors that share a store belong to the same sub-topology.
    /// - Throws: ``TopologyError`` if the processor or a store does not exist, or a store is global.
    public mutating func connect(processor: String, toStores names: [String]) throws(TopologyError)
    {
        guard let index = nodes.lastIndex(where: { $0.name == processor }),
            case .processor = nodes[index].role
        else {
            throw TopologyError(
                "Stores cannot be connected to \(processor), because it is not a processor.")
        }
        for name in names where !nodes[index].stores.contains(name) {
            guard stores[name] != nil else {
                throw TopologyError(
                    "Store \(name) of processor \(processor) does not exist. Add the store first.")
            }
            guard globalSources[name] == nil else {
                throw TopologyError(
                    "Store \(name) is global. All processors can read a global store without being connected to it."
                )
            }
            nodes[index].stores.append(name)
        }
    }

    /// Adds a global store, which holds all partitions of `topic` on every instance. Only the processor that `make`
    /// returns writes to the store. That processor also runs when the store is restored.
    /// - Throws: ``TopologyError`` if a name is taken, or the topic already has a source.
    public mutating func addGlobalStore<P: Processor>(
        _ store: any AnyStoreDefinition, names: (source: String, processor: String), topic: String,
        key: Serde<P.Key>, value: Serde<P.Value>,
        timestampExtractor: TimestampExtractor<P.Key, P.Value>? = nil,
        _ make: @escaping @Sendable (ProcessorContext<Never, Never>) throws -> P
    ) throws(TopologyError) {
        guard stores[store.name] == nil else {
            throw TopologyError(
                "A store named \(store.name) was already added. Rename one of the two stores.")
        }
        let source = try addSource(
            names.source, topics: .names([topic]), key: key, value: value,
            timestampExtractor: timestampExtractor)
        try addProcessor(names.processor, parents: [source], stores: [store], make)
        globalSources[store.name] = names.source
        sourceChangelogs[store.name] = topic
    }

    /// Restores a key-value or versioned store from an input topic instead of a changelog of its own (KIP-295,
    /// KIP-813). The store's processor must write each record of the topic unchanged.
    /// - Throws: ``TopologyError`` if the store or a source for the topic has not been added.
    public mutating func useSourceTopic(_ topic: String, asChangelogOf store: String)
        throws(TopologyError)
    {
        guard stores[store] != nil,
            nodes.contains(where: { $0.sourceTopics?.names.contains(topic) == true })
        else {
            throw TopologyError(
                "Add store \(store) and a source for \(topic) before using the topic as a changelog."
            )
        }
        sourceChangelogs[store] = topic
    }

    // MARK: Internal topics

    /// Declares a repartition topic. Sources and sinks refer to it by `name`, and its real name is
    /// `<application ID>-<name>`. If `partitions` is nil, the count follows from the upstream topics.
    /// - Throws: ``TopologyError`` if the name or the partition count is invalid.
    public mutating func addRepartitionTopic(
        _ name: String, partitions: Int32? = nil, configs: [String: String] = [:]
    )
        throws(TopologyError)
    {
        try Self.checkTopicName(name, of: "topic")
        guard partitions ?? 1 > 0 else {
            throw TopologyError("Topic \(name) needs at least one partition.")
        }
        internalTopics[name] = (partitions, configs)
    }

    /// Requires that the topics of the named sources have the same partition count, as a join does.
    /// - Throws: ``TopologyError`` if a name does not refer to a source.
    public mutating func copartition(sources: [String]) throws(TopologyError) {
        for name in sources
        where !nodes.contains(where: { $0.name == name && $0.sourceTopics != nil }) {
            throw TopologyError("\(name) cannot be copartitioned, because it is not a source.")
        }
        copartitionedSources.append(sources)
    }

    // MARK: Validation

    private func checkNameIsUnused(_ name: String) throws(TopologyError) {
        guard !name.isEmpty, !nodes.contains(where: { $0.name == name }) else {
            throw TopologyError(
                "The node name \"\(name)\" is empty or already used. Choose a unique name.")
        }
    }

    private func checkParents<Key, Value>(_ parents: [TopologyNode<Key, Value>], of name: String)
        throws(TopologyError)
    {
        guard !parents.isEmpty else {
            throw TopologyError("Node \(name) needs at least one parent.")
        }
        for parent in parents {
            guard let node = nodes.last(where: { $0.name == parent.name }) else {
                throw TopologyError(
                    "The parent \(parent.name) of \(name) does not exist. Add the parent first.")
            }
            guard node.outputType == ObjectIdentifier(StreamRecord<Key, Value>.self) else {
                throw TopologyError(
                    "The parent \(parent.name) of \(name) does not emit \(Key.self) keys and \(Value.self) values."
                )
            }
            guard
                !globalSources.values.contains(where: {
                    $0 == node.name || node.parents.contains($0)
                })
            else {
                throw TopologyError(
                    "\(parent.name) belongs to a global store, so it cannot be a parent of \(name)."
                )
            }
        }
    }

    private func checkTopicsAreUnread(_ topics: SourceTopics, by source: String)
        throws(TopologyError)
    {
        guard topics != .names([]) else {
            throw TopologyError("Source \(source) needs at least one topic.")
        }
        for topic in topics.names { try Self.checkTopicName(topic, of: "topic") }
        _ = try topics.contains("")
        for node in nodes {
            guard let other = node.sourceTopics else { continue }
            var overlaps = other == topics
            for topic in topics.names where try other.contains(topic) { overlaps = true }
            for topic in other.names where try topics.contains(topic) { overlaps = true }
            if overlaps {
                throw TopologyError(
                    "Sources \(node.name) and \(source) read the same topic. Read the topic with a single source."
                )
            }
        }
    }

    private static func checkTopicName(_ name: String, of subject: String) throws(TopologyError) {
        let isLegal = name.allSatisfy {
            $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0))
        }
        guard isLegal, (1...249).contains(name.utf8.count), name != ".", name != ".." else {
            throw TopologyError(
                "The \(subject) name \"\(name)\" is not valid. Use 1 to 249 ASCII letters, digits, '.', '_' or '-'."
            )
        }
    }
}

extension SourceTopics {
    package func contains(_ topic: String) throws(TopologyError) -> Bool {
        try !filter([topic]).isEmpty
    }

    /// Returns the elements of `topics` that belong to these source topics. A pattern is compiled only once.
    func filter(_ topics: [String]) throws(TopologyError) -> [String] {
        guard let pattern else { return topics.filter(names.contains) }
        do {
            let regex = try Regex(pattern)
            return try topics.filter { try regex.wholeMatch(in: $0) != nil }
        } catch {
            throw TopologyError("The topic pattern \(pattern) is not valid: \(error)")
        }
    }
}

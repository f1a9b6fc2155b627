/// The sources, processors and sinks of one task, connected as its sub-topology describes.
struct NodeGraph {
    private var nodes: [any AnyProcessorNode] = []
    private var sources: [String: NodeDefinition.Source] = [:]

    /// Creates the processors in topology order. If this method throws, the caller must still call `close`.
    mutating func build(_ subtopology: Subtopology, task: TaskContext, global: GlobalStores?)
        throws(StreamsError)
    {
        let connected = Dictionary(
            uniqueKeysWithValues: subtopology.nodes.map { ($0.name, $0.stores) })
        task.findStore = {
            [state = task.state, definitions = subtopology.definitions] name, processor in
            guard let definition = definitions[name] else { return nil }
            if connected[processor]?.contains(name) == true, let store = state.store(named: name) {
                return (definition, StoreAccess(store, mode: .readWrite))
            }
            return global?.state.store(named: name).map {
                (definition, StoreAccess($0, mode: .readOnly))
            }
        }
        for store in subtopology.stores {
            guard let topic = store.changelogTopic else { continue }
            task.changelogWriters[topic] = subtopology.nodes.filter {
                $0.stores.contains(store.configuration.name)
            }.map(\.name)
        }
        var contexts: [String: ProcessingContext] = [:]
        for definition in subtopology.nodes {
            let node: any AnyProcessorNode
            switch definition.role {
            case .source(_, _, let make):
                sources[definition.name] = make(task)
                contexts[definition.name] = sources[definition.name]?.context
                continue
            case .processor(let make):
                do {
                    let step = try make(task, subtopology.wrapper)
                    contexts[definition.name] = step.context
                    node = step.node
                } catch {
                    throw task.failure(.lifecycle, error, in: definition.name)
                }
            case .sink(let topic, let make):
                node = make(task, topic)
            }
            nodes.append(node)
            for parent in definition.parents { contexts[parent]?.connect(node) }
        }
        task.canForward = true
    }

    func makeReader(for topic: String, in subtopology: Subtopology, task: TaskContext)
        throws(StreamsError)
        -> SourceReader
    {
        do throws(TopologyError) {
            guard let name = try subtopology.source(of: topic)?.name, let source = sources[name]
            else {
                throw TopologyError(
                    "Sub-topology \(subtopology.id) has no source for topic \(topic).")
            }
            return source.makeReader(topic)
        } catch {
            throw task.failure(.lifecycle, error, in: nil)
        }
    }

    /// Closes all processors, even if some of them throw, and then rethrows the first error.
    mutating func close(task: TaskContext) throws(StreamsError) {
        task.canForward = false
        task.stores.record = RecordContext(timestamp: task.wallClockTime)
        var firstError: StreamsError?
        for node in nodes {
            do {
                try node.close()
            } catch {
                firstError = firstError ?? task.failure(.lifecycle, error, in: node.name)
            }
        }
        task.removeCallbacks()
        self = NodeGraph()
        if let firstError { throw firstError }
    }
}

/// The global stores that the tasks of one thread read.
package struct GlobalStores {
    let state: TaskState
}

extension Subtopology {
    /// Returns a typed view of a store of this sub-topology, or nil if `state` has no such store of that type.
    /// Interactive queries use the mode `committed`.
    package func store<Store>(
        named name: String, in state: TaskState, as type: Store.Type = Store.self,
        mode: StoreAccess.Mode
    ) -> Store? {
        state.store(named: name).flatMap {
            definitions[name]?.open(StoreAccess($0, mode: mode), as: type)
        }
    }
}

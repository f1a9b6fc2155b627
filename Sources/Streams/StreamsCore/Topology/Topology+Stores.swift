extension Topology {
    /// The names of all stores and repartition topics without the application ID, sorted.
    package var stateNames: [String] { (Array(stores.keys) + internalTopics.keys).sorted() }

    /// Returns the store definitions after the processor wrapper has replaced them (KIP-1112).
    func wrappedStores() throws(TopologyError) -> [String: ErasedStoreDefinition] {
        guard let processorWrapper else { return stores }
        var result = stores
        for (name, store) in stores.sorted(by: { $0.key < $1.key }) {
            guard let definition = store.definition as? any WrappableStore else { continue }
            let processors = nodes.filter { $0.stores.contains(name) }.map(\.name)
            let wrapped = definition.wrapped(by: processorWrapper, processors: processors)
            let (old, new) = (store.configuration, wrapped.configuration)
            guard new.name == name, new.kind == old.kind, new.storesHeaders == old.storesHeaders
            else {
                throw TopologyError(
                    "The processor wrapper changed the name, the windows, the retention or the header format of "
                        + "store \(name). The store's processors depend on these settings, so keep them."
                )
            }
            result[name] = wrapped
        }
        return result
    }
}

/// The interface through which a topology passes a definition with its static type to the processor wrapper.
private protocol WrappableStore {
    func wrapped(by wrapper: any ProcessorWrapper, processors: [String]) -> ErasedStoreDefinition
}

extension StoreDefinition: WrappableStore {
    fileprivate func wrapped(by wrapper: any ProcessorWrapper, processors: [String])
        -> ErasedStoreDefinition
    {
        wrapper.wrapStore(self, processors: processors).erased
    }
}

import Serialization
import StreamsCore

/// A test fixture that opens one store as an active task would, and collects the store's changelog records.
final class StoreFixture<Store>: ChangelogWriter {
    let state: TaskState
    let store: Store
    let committed: Store
    private(set) var changelog: [ChangelogRecord] = []

    init(
        _ definition: StoreDefinition<Store>, backend: (any StateBackend)? = nil,
        cacheBytes: Int = 1 << 20
    ) throws {
        state = try TaskState(
            stores: [StoreDescriptor(definition.configuration, applicationID: "app")],
            persistentBackend: backend)
        store = definition.open(StoreAccess(state.stores[0], mode: .readWrite))
        committed = definition.open(StoreAccess(state.stores[0], mode: .committed))
        state.activate(changelog: self, cacheBudget: CacheBudget(limit: cacheBytes))
    }

    func write(_ record: ChangelogRecord, to topic: String) { changelog.append(record) }

    func commit() throws {
        try state.flushCaches()
        try state.commit()
    }

    /// Returns a new store that was restored from this store's changelog.
    func restoredCopy(_ definition: StoreDefinition<Store>) throws -> Store {
        let copy = try StoreFixture(definition)
        for record in changelog { try copy.state.stores[0].restore(record) }
        try copy.commit()
        return copy.store
    }
}

func hexString(_ bytes: [UInt8]?) -> String {
    bytes?.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined() ?? "null"
}

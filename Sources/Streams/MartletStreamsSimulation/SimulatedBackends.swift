internal import StreamsCore

/// A factory for the persistent stores on the disk of one simulated instance. A simulated crash can lose the newest
/// write batches of each backend, which the contract of `StateBackend.write` allows.
final class SimulatedBackends: StateBackendFactory, @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    private final class CrashableBackend: StateBackend {
        var contents = InMemoryBackend()
        var keyspaces: [String] = []
        var batches: [[StateMutation]] = []
        var durableBatches = 0
        var isCorrupt = false

        func openKeyspace(named name: String) -> Int {
            keyspaces.append(name)
            return contents.openKeyspace(named: name)
        }

        func checkIntegrity() throws(StateStoreError) {
            if isCorrupt {
                throw StateStoreError(
                    .corrupt, "A checksum of the simulated store does not match its data.")
            }
        }

        func value(for key: [UInt8], in keyspace: Int) throws(StateStoreError) -> [UInt8]? {
            try checkIntegrity()
            return contents.value(for: key, in: keyspace)
        }

        func scan(_ range: ByteRange, in keyspace: Int, reversed: Bool, limit: Int)
            throws(StateStoreError) -> [(key: [UInt8], value: [UInt8])]
        {
            try checkIntegrity()
            return contents.scan(range, in: keyspace, reversed: reversed, limit: limit)
        }

        func write(_ mutations: [StateMutation]) throws(StateStoreError) {
            try checkIntegrity()
            batches.append(mutations)
            contents.write(mutations)
        }

        func close() { durableBatches = batches.count }
    }

    private var backends: [String: CrashableBackend] = [:]

    init(memoryBytes: Int) {}

    var usesRealDirectories: Bool { false }

    func openBackend(in directory: String) -> any StateBackend {
        let backend = backends[directory] ?? CrashableBackend()
        backends[directory] = backend
        return backend
    }

    func deleteBackend(in directory: String) { backends[directory] = nil }

    var statistics: [String: Int64] { [:] }

    /// Makes all reads and writes of the existing backends fail, until the backends are deleted.
    func markAllCorrupt() {
        for backend in backends.values { backend.isCorrupt = true }
    }

    /// Simulates a crash: each backend loses up to `count` of its newest write batches that are not yet durable.
    func loseNewestBatches(count: Int) {
        for backend in backends.values {
            backend.batches.removeLast(min(count, backend.batches.count - backend.durableBatches))
            backend.contents = InMemoryBackend()
            for name in backend.keyspaces { _ = backend.contents.openKeyspace(named: name) }
            for batch in backend.batches { backend.contents.write(batch) }
        }
    }
}

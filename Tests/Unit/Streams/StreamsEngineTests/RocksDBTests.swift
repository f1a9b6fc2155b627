import Glibc
import MartletStreams
import Model
import StreamsCore
import Synchronization
import Testing

/// The number of batches that the child process of the crash test has written.
private let writtenBatches = Atomic(0)

private func numberedKey(_ number: Int) -> [UInt8] {
    [16, 8, 0].map { UInt8(truncatingIfNeeded: number >> $0) }
}

/// A test fixture that writes numbered batches to RocksDB, so that a test can check which batches survive a crash.
private struct NumberedBatches {
    let backend: any StateBackend
    let data: Int
    let counter: Int
    static let entriesPerBatch = 16

    init(in directory: String, factory: RocksDBBackendFactory? = nil) throws {
        backend = try (factory ?? RocksDBBackendFactory(memoryBytes: 4 << 20)).openBackend(
            in: directory)
        data = try backend.openKeyspace(named: "data")
        counter = try backend.openKeyspace(named: "counter")
    }

    /// Writes one numbered batch of about 16 KiB.
    func write(_ batch: Int) throws(StateStoreError) {
        let value = [UInt8](repeating: UInt8(truncatingIfNeeded: batch), count: 1024)
        let puts = (0..<Self.entriesPerBatch).map {
            StateMutation.put(
                keyspace: data, key: numberedKey(batch * Self.entriesPerBatch + $0), value: value)
        }
        try backend.write(puts + [.put(keyspace: counter, key: [], value: numberedKey(batch + 1))])
    }

    /// Returns the number of batches, and checks that each of them is complete.
    func verifiedBatchCount() throws -> Int {
        let count = try backend.value(for: [], in: counter)?.reduce(0) { $0 << 8 + Int($1) } ?? 0
        let keys = try backend.scan(ByteRange(), in: data, reversed: false, limit: .max).map(\.key)
        let isPrefix = keys == (0..<count * Self.entriesPerBatch).map(numberedKey)
        #expect(isPrefix, "\(keys.count) keys after \(count) batches")
        return count
    }
}

@Suite("RocksDB backend")
final class RocksDBTests {
    private let directory = ScratchDirectory()

    private func files(containing text: String) -> [String] {
        ScratchDirectory.entries(of: directory.path + "/martlet-rocksdb").filter {
            $0.split(separator: "/").last?.firstRange(of: text) != nil
        }
    }

    @Test func `RocksDB returns the same entries as the in-memory backend after random operations`()
        throws
    {
        var random = PRNG(seed: 4)
        func randomKey() -> [UInt8] {
            (0..<random.next() % 4).map { _ in [0, 1, 0xFF][Int(random.next() % 3)] }
        }
        func randomRange() -> ByteRange {
            ByteRange(lower: randomKey(), upper: random.next() % 3 == 0 ? nil : randomKey())
        }
        let model = InMemoryBackend()
        for _ in 0..<6 {
            let backend = try BackendKind.rocksDB.open(in: directory)
            let spaces = try ["a", "ab", "b"].shuffled(using: &random).map {
                (real: try backend.openKeyspace(named: $0), model: model.openKeyspace(named: $0))
            }
            for _ in 0..<200 {
                let space = spaces[Int(random.next() % 3)]
                let (first, value, second, range) = (
                    randomKey(), randomKey(), randomKey(), randomRange()
                )
                let deletesRange = random.next() % 16 == 0
                func makeBatch(_ keyspace: Int) -> [StateMutation] {
                    [
                        .put(keyspace: keyspace, key: first, value: value),
                        deletesRange
                            ? .deleteRange(keyspace: keyspace, range: range)
                            : .delete(keyspace: keyspace, key: second),
                    ]
                }
                try backend.write(makeBatch(space.real))
                model.write(makeBatch(space.model))
                let (probe, scanned) = (randomKey(), randomRange())
                let (reversed, limit) = (Bool.random(using: &random), Int(random.next() % 30) + 1)
                try #require(
                    try backend.value(for: probe, in: space.real)
                        == model.value(for: probe, in: space.model))
                let found = try backend.scan(
                    scanned, in: space.real, reversed: reversed, limit: limit)
                let expected = model.scan(
                    scanned, in: space.model, reversed: reversed, limit: limit)
                try #require(
                    found.map { [$0.key, $0.value] } == expected.map { [$0.key, $0.value] })
            }
            try backend.close()
            #expect(throws: StateStoreError.self) { try backend.value(for: [], in: spaces[0].real) }
        }
    }

    /// Starts a child process that writes batches, and kills the process once it has written at least 300 batches.
    private func crashWriter() async {
        await #expect(processExitsWith: .signal(SIGKILL)) { [path = directory.path as String] in
            let batches = try NumberedBatches(in: path)
            var killer = pthread_t()
            unsafe pthread_create(
                &killer, nil,
                { _ in
                    while writtenBatches.load(ordering: .acquiring) < 300 { sched_yield() }
                    kill(getpid(), SIGKILL)
                    return nil
                }, nil)
            for batch in 0..<5000 {
                try batches.write(batch)
                writtenBatches.store(batch + 1, ordering: .releasing)
            }
            pthread_join(killer, nil)
        }
    }

    @Test func `RocksDB contains exactly the completed write batches after SIGKILL`()
        async throws
    {
        await crashWriter()
        #expect(try NumberedBatches(in: directory.path).verifiedBatchCount() >= 300)
    }

    @Test
    func `recovery from a corrupt write-ahead log keeps only the batches before the corruption`()
        async throws
    {
        await #expect(processExitsWith: .signal(SIGKILL)) { [path = directory.path as String] in
            let batches = try NumberedBatches(in: path)
            for batch in 0..<20 { try batches.write(batch) }
            withExtendedLifetime(batches) { _ = kill(getpid(), SIGKILL) }
        }
        try ScratchDirectory.corrupt(try #require(files(containing: ".log").last), at: 100_000)
        #expect((1..<10).contains(try NumberedBatches(in: directory.path).verifiedBatchCount()))
    }

    @Test(arguments: [".sst", "MANIFEST", "CURRENT"], [false, true])
    func `a RocksDB database with a corrupt or missing file is unusable until it is deleted`(
        name: String, isMissing: Bool
    ) throws {
        let batches = try NumberedBatches(in: directory.path)
        for batch in 0..<20 { try batches.write(batch) }
        try batches.backend.close()
        let file = try #require(files(containing: name).last)
        if isMissing {
            ScratchDirectory.remove(file)
        } else {
            try ScratchDirectory.corrupt(file, at: 8)
        }
        let error = #expect(throws: StateStoreError.self) {
            try NumberedBatches(in: directory.path).verifiedBatchCount()
        }
        #expect(error?.kind == .corrupt)
        #expect(error?.description.firstRange(of: directory.path) != nil)
        try RocksDBBackendFactory(memoryBytes: 1 << 20).deleteBackend(in: directory.path)
        #expect(try NumberedBatches(in: directory.path).verifiedBatchCount() == 0)
    }

    @Test func `an open RocksDB database cannot be opened a second time by any process`()
        async throws
    {
        let batches = try NumberedBatches(in: directory.path)
        try batches.write(0)
        let second = #expect(throws: StateStoreError.self) {
            try NumberedBatches(in: directory.path)
        }
        #expect(second?.kind == .locked)
        await #expect(processExitsWith: .success) { [path = directory.path as String] in
            let factory = try RocksDBBackendFactory(memoryBytes: 1 << 20)
            let opening = #expect(throws: StateStoreError.self) {
                try factory.openBackend(in: path)
            }
            let deletion = #expect(throws: StateStoreError.self) {
                try factory.deleteBackend(in: path)
            }
            #expect(opening?.kind == .locked && deletion?.kind == .locked)
        }
        try batches.backend.close()
        #expect(try NumberedBatches(in: directory.path).verifiedBatchCount() == 1)
    }

    @Test(
        .enabled(
            if: ScratchDirectory().limit(toMebibytes: 1), "Mounting a tmpfs needs CAP_SYS_ADMIN."))
    func `a RocksDB write that fails on a full disk leaves the earlier batches intact`() throws {
        try #require(directory.limit(toMebibytes: 3))
        let batches = try NumberedBatches(in: directory.path)
        var written = 0
        let error = #expect(throws: StateStoreError.self) {
            while written < 1000 {
                try batches.write(written)
                written += 1
            }
        }
        #expect(error?.kind == .io)
        #expect(error?.description.firstRange(of: "The disk is full") != nil)
        #expect(throws: StateStoreError.self) { try batches.backend.close() }
        try #require(directory.limit(toMebibytes: 32))
        let reopened = try NumberedBatches(in: directory.path)
        #expect(try reopened.verifiedBatchCount() == written)
        try reopened.write(written)
    }

    @Test
    func `eight RocksDB backends stay within a shared memory budget that their data far exceeds`()
        throws
    {
        let budget: Int64 = 4 << 20
        let factory = try RocksDBBackendFactory(memoryBytes: Int(budget))
        let directories = (0..<8).map { _ in ScratchDirectory() }
        let tasks = try directories.map { try NumberedBatches(in: $0.path, factory: factory) }
        var (cachePeak, buffersPeak): (Int64, Int64) = (0, 0)
        for task in tasks {
            for batch in 0..<320 {
                try task.write(batch)
                guard batch % 8 == 0 else { continue }
                buffersPeak = max(buffersPeak, factory.statistics["write_buffer_bytes"] ?? .max)
            }
            #expect(try task.verifiedBatchCount() == 320)
            for number in 0..<50 {
                _ = try task.backend.value(for: numberedKey(number) + [0], in: task.data)
            }
            cachePeak = max(cachePeak, factory.statistics["block_cache_usage_bytes"] ?? .max)
        }
        #expect((budget / 2...budget * 9 / 8).contains(cachePeak))
        #expect((budget / 8...budget * 5 / 8).contains(buffersPeak))
        #expect(factory.statistics["open_databases"] == 8)
        #expect(factory.statistics["bloom_filter_negatives_total"] ?? 0 > 300)
        for task in tasks { try task.backend.close() }
        #expect(factory.statistics["open_databases"] == 0)
        withExtendedLifetime(directories) {}
    }
}

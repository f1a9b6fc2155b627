import Model
import Serialization
import StreamsCore
import Testing

@Suite("Store caches and metrics")
struct StoreCacheTests {
    private let directory = ScratchDirectory()
    private let counts = Stores.keyValue("s", key: .int, value: .int).withCaching()
    private let joined = Stores.window(
        "s", key: .int, value: .int, windowSize: .seconds(1), retention: .seconds(150),
        retainsDuplicates: true)

    @Test func `a flush writes the dirty keys in the order of their last updates`() throws {
        let fixture = try StoreFixture(counts)
        for key in [1, 2, 3, 4] { try fixture.store.put(key, 0) }
        try fixture.commit()
        for key in [3, 1, 2, 3] { try fixture.store.put(key, 1) }
        for key in [4, 1] { _ = try fixture.store.get(key) }
        try fixture.commit()
        #expect(fixture.changelog.map(\.key.last) == [1, 2, 3, 4, 1, 2, 3])
    }

    @Test func `a full record cache evicts the least recently used clean entry`() throws {
        let fixture = try StoreFixture(counts, cacheBytes: 1000)
        for key in [1, 2, 3] { try fixture.store.put(key, key) }
        try fixture.commit()
        _ = try fixture.store.get(1)
        try fixture.store.put(4, 4)
        #expect(fixture.changelog.count == 3)
        for key in [1, 3, 4] { #expect(try fixture.store.get(key) == key) }
        #expect(fixture.state.stores[0].metrics.backendReads == 0)
        #expect(try fixture.store.get(2) == 2)
        #expect(fixture.state.stores[0].metrics.backendReads == 1)
    }

    @Test func `the writes to one store evict the clean entries of another store`() throws {
        let budget = CacheBudget(limit: 100_000)
        let (idle, busy) = (try StoreFixture(counts), try StoreFixture(counts))
        for fixture in [idle, busy] {
            fixture.state.activate(changelog: fixture, cacheBudget: budget)
        }
        for key in 0..<300 { try idle.store.put(key, key) }
        try idle.commit()
        for key in [7, 5] { try idle.store.put(key, -key) }
        for key in 0..<340 {
            try busy.store.put(key, key)
            try #require(budget.usedBytes <= budget.limit)
        }
        #expect(busy.changelog.isEmpty && idle.state.stores[0].metrics.cacheBytes < 3000)
        try idle.commit()
        #expect(idle.changelog.dropFirst(300).map(\.key.last) == [7, 5])
        #expect(try [5, 6, 299].map(idle.store.get) == [-5, 6, 299])
        for fixture in [idle, busy] { fixture.state.deactivate() }
        #expect(budget.usedBytes == 0)
    }

    @Test(arguments: [0, 5000, 1 << 20])
    func `a join store returns the same windows as a reference model at any cache size`(
        cacheBytes: Int
    ) throws {
        var random = PRNG(seed: 6)
        let fixture = try StoreFixture(joined, cacheBytes: cacheBytes)
        var model: [(key: Int, start: Int64, value: Int)] = []
        var committed = model
        for step in 1...1200 {
            let key = Int(random.next() % 4)
            let delay = random.next() % (step % 9 == 0 ? 200 : 4)
            let start = Int64(max(step / 2 - Int(delay), 0)) * 1000
            try fixture.store.put(key, step, windowStart: start)
            model.append((key, start, step))
            if step % 170 == 0 {
                fixture.state.abort()
                model = committed
            } else if step % 50 == 0 {
                try fixture.commit()
                committed = model
            } else if step % 333 == 0 {
                // A restarted task has an empty cache in front of a store that is not empty.
                fixture.state.activate(
                    changelog: fixture, cacheBudget: CacheBudget(limit: cacheBytes))
            }
            let firstLive = (model.map(\.start).max() ?? 0) - 149_999
            let times = start - 3000...start + 3000
            let expected = model.filter {
                $0.key == key && $0.start >= firstLive && times.contains($0.start)
            }.sorted { $0.start < $1.start }.map(\.value)
            let isReversed = step % 5 == 0
            let found = try fixture.store.fetch(
                key, from: times.lowerBound, through: times.upperBound, reversed: isReversed)
            try #require(
                try found.collect().map(\.value) == (isReversed ? expected.reversed() : expected))
            try #require(fixture.state.stores[0].metrics.cacheBytes <= cacheBytes)
        }
        let metrics = fixture.state.stores[0].metrics
        #expect(metrics.cacheMisses > 0 && (cacheBytes == 0 || metrics.cacheHits > 500))
    }

    @Test func `a join store serves a query for recent committed windows without its backend`()
        throws
    {
        let fixture = try StoreFixture(joined)
        for start in 0..<300 {
            try fixture.store.put(start % 100 == 0 ? 1 : 2, start, windowStart: Int64(start))
        }
        try fixture.commit()
        #expect(
            try fixture.store.fetch(1, from: 50, through: 400).collect().map(\.value) == [100, 200])
        #expect(fixture.state.stores[0].metrics.backendReads == 0)
        // The cache leaves a narrow query to the backend if the key has too many other windows.
        #expect(try fixture.store.fetch(2, from: 1, through: 2).collect().map(\.value) == [1, 2])
        #expect(fixture.state.stores[0].metrics.backendReads == 1)
    }

    @Test func `a join store serves intact values after its cache has evicted many chunks`() throws
    {
        let fixture = try StoreFixture(
            Stores.window(
                "s", key: .int, value: .bytes, windowSize: .seconds(1), retention: .seconds(2),
                retainsDuplicates: true))
        func value(_ step: Int) -> [UInt8] {
            [UInt8](repeating: UInt8(step % 251), count: step % 97 == 0 ? 40_000 : step % 700)
        }
        for step in 0..<1000 {
            try fixture.store.put(step % 30, value(step), windowStart: Int64(step) * 20)
            let steps = [step - 90, step - 60, step - 30, step].filter { $0 >= 0 }
            let found = try fixture.store.fetch(step % 30, from: 0, through: .max).collect()
            try #require(found.map(\.value) == steps.map(value))
        }
        let metrics = fixture.state.stores[0].metrics
        #expect(metrics.cacheMisses == 0 && metrics.cacheBytes < 200_000)
    }

    @Test
    func `a record cache distinguishes long keys, and a write does not change a flushed value`()
        throws
    {
        let fixture = try StoreFixture(
            Stores.keyValue("s", key: .string, value: .int).withCaching())
        let keys = ["", "a", "b"].map { String(repeating: "k", count: 24) + $0 }
        for round in 0..<2 {
            for (index, key) in keys.enumerated() { try fixture.store.put(key, 3 * round + index) }
            _ = try fixture.store.get(keys[2])
            try fixture.commit()
        }
        #expect(try keys.map(fixture.store.get) == [3, 4, 5])
        #expect(fixture.changelog.map { $0.value?.last } == [0, 1, 2, 3, 4, 5])
    }

    @Test func `a hash index finds its positions while colliding entries come and go`() throws {
        var random = PRNG(seed: 7)
        var index = HashIndex()
        var model: Set<Int> = []
        // The hashes collide, and their probes wrap around the end of the table.
        func hash(_ position: Int) -> Int { position % 23 - 12 }
        for step in 0..<3000 {
            let position = Int(random.next() % 100)
            if step % 1000 >= 300 || step % 3 == 0 {
                index.remove(position, for: hash(position))
                model.remove(position)
            } else if model.insert(position).inserted {
                index.insert(position, for: hash(position))
            }
            let found = (0..<100).filter { wanted in
                index.position(for: hash(wanted)) { $0 == wanted } != nil
            }
            try #require(Set(found) == model && index.count == model.count)
        }
    }

    @Test func `a commit does not write the windows of a segment that has already expired`() throws
    {
        let fixture = try StoreFixture(joined)
        for start: Int64 in [0, 1000, 900_000] { try fixture.store.put(1, 1, windowStart: start) }
        try fixture.commit()
        #expect(fixture.changelog.count == 3 && fixture.state.stores[0].metrics.backendWrites == 1)
    }

    @Test func `the metrics of a store count its operations`() throws {
        let fixture = try StoreFixture(counts)
        for value in 1...3 { try fixture.store.put(1, value) }
        try fixture.store.put(2, nil)
        for key in [1, 1, 2, 9] { _ = try fixture.store.get(key) }
        _ = try fixture.store.all().collect()
        try fixture.state.flushCaches()
        let metrics = fixture.state.stores[0].metrics
        #expect(
            [metrics.puts, metrics.deletes, metrics.gets, metrics.rangeQueries] == [3, 1, 4, 1])
        #expect([metrics.cacheHits, metrics.cacheMisses, metrics.flushedWrites] == [3, 1, 2])
        #expect(
            metrics.cacheBytes > 0 && metrics.uncommittedBytes > 0 && metrics.backendBytes == nil)
    }

    @Test func `the size of a store in RocksDB grows with its committed entries`() throws {
        let fixture = try StoreFixture(
            Stores.keyValue("s", key: .int, value: .bytes),
            backend: BackendKind.rocksDB.open(in: directory))
        let empty = try #require(fixture.state.stores[0].metrics.backendBytes)
        for key in 0..<2000 { try fixture.store.put(key, [UInt8](repeating: 1, count: 50)) }
        try fixture.commit()
        #expect(try #require(fixture.state.stores[0].metrics.backendBytes) > empty + 10_000)
    }
}

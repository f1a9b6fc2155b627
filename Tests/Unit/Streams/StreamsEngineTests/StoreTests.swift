import Model
import Serialization
import StreamsCore
import Testing

@Suite("State stores")
struct StoreTests {
    private let directory = ScratchDirectory()

    /// Returns keys that are prefixes of each other, contain 00 and FF, and can exceed the B+ tree's inline prefix.
    private func randomKey(_ random: inout PRNG, length: Int) -> [UInt8] {
        let padding = [UInt8](repeating: 0, count: Bool.random(using: &random) ? 22 : 0)
        let alphabet: [UInt8] = [0, 1, 7, 0xFF]
        return padding
            + (0..<Int.random(in: 0...length, using: &random)).map { _ in
                alphabet[Int(random.next() % 4)]
            }
    }

    @Test(arguments: [false, true], BackendKind.allCases)
    func `a key-value store has the same contents as a dictionary after random commits and aborts`(
        isCached: Bool, kind: BackendKind
    ) throws {
        var random = PRNG(seed: 1)
        let fixture = try StoreFixture(
            Stores.keyValue("s", key: .bytes, value: .int).withCaching(isCached),
            backend: kind.open(in: directory), cacheBytes: 20_000
        )
        var model: [[UInt8]: Int] = [:]
        var committed = model
        func expectScan(_ store: KeyValueStore<[UInt8], Int>, _ model: [[UInt8]: Int]) throws {
            let lower = randomKey(&random, length: 2)
            let upper = randomKey(&random, length: 3)
            let keys = model.keys.filter {
                !$0.lexicographicallyPrecedes(lower) && !upper.lexicographicallyPrecedes($0)
            }.sorted { $0.lexicographicallyPrecedes($1) }
            let reversed = Bool.random(using: &random)
            let found = try store.range(from: lower, through: upper, reversed: reversed).collect()
            let matches = found.map(\.key) == (reversed ? keys.reversed() : keys)
            #expect(matches && found.allSatisfy { model[$0.key] == $0.value })
        }
        for step in 1...6000 {
            let key = randomKey(&random, length: 6)
            try #require(try fixture.store.get(key) == model[key])
            model[key] = random.next() % 4 == 0 ? nil : step
            try fixture.store.put(key, model[key])
            guard step % 250 == 0 else { continue }
            try expectScan(fixture.store, model)
            try expectScan(fixture.committed, committed)
            if step % 1250 == 0 {
                fixture.state.abort()
                model = committed
            } else if step % 500 == 0 {
                try fixture.commit()
                committed = model
            }
        }
    }

    @Test func `the in-memory backend keeps its keys in order after large range deletions`() {
        let backend = InMemoryBackend()
        let space = backend.openKeyspace(named: "s")
        func numberedKey(_ number: Int) -> [UInt8] { [UInt8(number / 256), UInt8(number % 256)] }
        func storedKeys() -> [[UInt8]] {
            backend.scan(ByteRange(), in: space, reversed: false, limit: .max).map(\.key)
        }
        backend.write((0..<5000).map { .put(keyspace: space, key: numberedKey($0), value: []) })
        backend.write([
            .deleteRange(
                keyspace: space, range: ByteRange(lower: numberedKey(3), upper: numberedKey(4998)))
        ])
        backend.write([.put(keyspace: space, key: numberedKey(2500), value: [])])
        #expect(storedKeys() == [0, 1, 2, 2500, 4998, 4999].map(numberedKey))
        backend.write([.deleteRange(keyspace: space, range: ByteRange())])
        #expect(storedKeys().isEmpty)
    }

    @Test(arguments: [false, true], BackendKind.allCases)
    func `a window store and its restored copy return the same windows as a reference model`(
        isCached: Bool, kind: BackendKind
    ) throws {
        var random = PRNG(seed: 2)
        let backend = try kind.open(in: directory)
        let definition = Stores.window(
            "s", key: .bytes, value: .int, windowSize: .seconds(1), retention: .seconds(150))
        let fixture = try StoreFixture(definition.withCaching(isCached), backend: backend)
        var model: [[UInt8]: [Int64: Int]] = [:]
        var observed: Int64 = 0
        func expectWindows(
            _ store: WindowStore<[UInt8], Int>, of key: [UInt8], from earliest: Int64
        ) throws {
            let live = model[key, default: [:]].filter {
                $0.key > observed - 150_000 && $0.key >= earliest
            }
            let found = try store.fetch(key, from: earliest, through: .max).collect()
            let matches = found.map(\.key.window.start) == live.keys.sorted()
            #expect(matches && found.allSatisfy { live[$0.key.window.start] == $0.value })
        }
        for step in 0..<1500 {
            let key = randomKey(&random, length: 1)
            let start = Int64(max(step - Int(random.next() % 200), 0)) * 1000
            let value = random.next() % 5 == 0 ? nil : step
            try fixture.store.put(key, value, windowStart: start)
            model[key, default: [:]][start] = value
            observed = max(observed, start)
            if step % 20 == 0 { try expectWindows(fixture.store, of: key, from: start) }
            if step % 70 == 0 { try fixture.commit() }
        }
        try fixture.commit()
        let restored = try fixture.restoredCopy(definition)
        for key in model.keys { try expectWindows(restored, of: key, from: 0) }
        let stored = try backend.scan(
            ByteRange(), in: backend.openKeyspace(named: "s"), reversed: false, limit: .max)
        #expect(stored.count < 300)
    }

    @Test(arguments: BackendKind.allCases)
    func `a versioned store returns the same versions as a reference model with history retention`(
        kind: BackendKind
    ) throws {
        var random = PRNG(seed: 3)
        let backend = try kind.open(in: directory)
        let fixture = try StoreFixture(
            Stores.versioned("s", key: .int, value: .int, historyRetention: .milliseconds(30)),
            backend: backend)
        var model: [Int: [Int64: Int?]] = [:]
        var observed: Int64 = -1
        for step in 0..<1000 {
            let key = Int(random.next() % 5)
            let time = Int64(max(step - Int(random.next() % 45), 0))
            let value = random.next() % 4 == 0 ? nil : step
            var expected = VersionedPutResult.expired
            if time >= observed - 30 {
                let next = model[key]?.keys.filter { $0 > time }.min()
                expected = next.map { .superseded(validTo: $0) } ?? .latest
                model[key, default: [:]].updateValue(value, forKey: time)
                observed = max(observed, time)
            }
            try #require(try fixture.store.put(key, value, timestamp: time) == expected)
            if step % 7 == 0 { try fixture.commit() }
            let asOf = observed - Int64(random.next() % 31)
            let version = model[key]?.filter { $0.key <= asOf }.max { $0.key < $1.key }
            let current: Int? = version.flatMap(\.value)
            try #require(try fixture.store.get(key, asOf: asOf)?.value == current)
        }
        let stored = try backend.scan(
            ByteRange(), in: backend.openKeyspace(named: "s"), reversed: false, limit: .max)
        #expect(stored.count < 100)
    }

    @Test func `a window store reads both its committed and its uncommitted windows`() throws {
        let fixture = try StoreFixture(
            Stores.window(
                "s", key: .int, value: .int, windowSize: .seconds(1), retention: .seconds(9)))
        try fixture.store.put(0, 1, windowStart: 100)
        try fixture.commit()
        try fixture.store.put(0, 2, windowStart: 101)
        #expect(try fixture.store.get(0, windowStart: 100) == 1)
        #expect(try fixture.store.get(0, windowStart: 101) == 2)
        #expect(try fixture.store.fetch(0, from: 100, through: 101).collect().count == 2)
        let createdBeforeCommit = try fixture.store.fetch(0, from: 101, through: 101)
        try fixture.commit()
        #expect(try createdBeforeCommit.next()?.value == 2)
    }

    @Test
    func `the changelog keys of windowed stores have the same byte layout as in Kafka Streams`()
        throws
    {
        var keys: [String] = []
        for duplicates in [false, true] {
            let window = try StoreFixture(
                Stores.window(
                    "s", key: .string, value: .string, windowSize: .seconds(1),
                    retention: .seconds(1),
                    retainsDuplicates: duplicates))
            try window.store.put("k", "v", windowStart: 10)
            keys += window.changelog.map { hexString($0.key) }
        }
        let sessions = try StoreFixture(
            Stores.session("s", key: .string, value: .string, retention: .seconds(1)))
        try sessions.store.put(Windowed("k", window: Window(start: 1, end: 2)), "v")
        try sessions.store.put(Windowed("k", window: Window(start: 8, end: 9)), "w")
        keys.append(hexString(sessions.changelog[0].key))
        #expect(
            keys == [
                "6b000000000000000a00000000", "6b000000000000000a00000001",
                "6b00000000000000020000000000000001",
            ])
        #expect(
            try sessions.store.findSessions("k", earliestEnd: 2, latestStart: 7).collect().map(
                \.value) == ["v"])
    }

    @Test
    func
        `a record cache flush emits only the net change of each key, in update order`()
        throws
    {
        let fixture = try StoreFixture(
            Stores.keyValue("s", key: .string, value: .string).withCaching())
        var updates: [String] = []
        _ = fixture.store.setFlushListener(sendOldValues: true) {
            updates.append("\($0.key):\($0.old?.value ?? "-")>\($0.new?.value ?? "-")")
        }
        let writes: [(String, String?)] = [
            ("a", "1"), ("b", "2"), ("c", "3"), ("a", "4"), ("c", nil),
        ]
        for (key, value) in writes { try fixture.store.put(key, value) }
        try fixture.commit()
        try fixture.store.put("a", nil)
        try fixture.commit()
        #expect(updates == ["b:->2", "a:->4", "a:4>-"])
        #expect(fixture.changelog.map { hexString($0.value) } == ["32", "34", "null"])
    }

    @Test
    func `a reopened store contains exactly the state of its last commit`()
        throws
    {
        let backend = InMemoryBackend()
        let definition = Stores.keyValue("s", key: .string, value: .string).withHeaders()
        let headers = [RecordHeader(key: "h", value: nil), RecordHeader(key: "i", value: [1])]
        let before = try StoreFixture(definition, backend: backend)
        try before.store.put("k", "v", timestamp: 5, headers: headers)
        before.state.stores[0].setChangelogOffset(1, partition: 0)
        try before.commit()
        try before.store.put("k", "w")
        before.state.stores[0].setChangelogOffset(2, partition: 0)
        let after = try StoreFixture(definition, backend: backend)
        #expect(
            try after.store.getTimestamped("k") == Timestamped("v", timestamp: 5, headers: headers))
        #expect(after.state.stores[0].changelogOffset(partition: 0) == 1)
        backend.write([.put(keyspace: backend.openKeyspace(named: "s"), key: [0x6B], value: [1])])
        #expect(throws: StateStoreError.self) { try after.store.get("k") }
    }
}

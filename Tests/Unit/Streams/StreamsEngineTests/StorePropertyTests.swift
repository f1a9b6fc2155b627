import Model
import Serialization
import StreamsCore
import Testing

@Suite("Properties of state stores")
struct StorePropertyTests {
    @Test(arguments: [0, 1000, 1 << 20])
    func `a cached store forwards and logs the latest value of each key at any cache size`(
        cacheBytes: Int
    ) throws {
        var random = PRNG(seed: 4)
        let definition = Stores.keyValue("s", key: .int, value: .int).withCaching()
        let fixture = try StoreFixture(definition, cacheBytes: cacheBytes)
        var model: [Int: Int] = [:]
        var downstream: [Int: Int] = [:]
        var wrongOldValues = 0
        _ = fixture.store.setFlushListener(sendOldValues: true) { update in
            if update.old?.value != downstream[update.key] { wrongOldValues += 1 }
            downstream[update.key] = update.new?.value
        }
        for step in 1...1000 {
            let key = Int(random.next() % 12)
            model[key] = random.next() % 3 == 0 ? nil : step
            try fixture.store.put(key, model[key])
            guard step % 50 == 0 else { continue }
            try fixture.commit()
            try #require(downstream == model && wrongOldValues == 0)
        }
        let restored = try fixture.restoredCopy(definition).all().collect()
        #expect(Dictionary(uniqueKeysWithValues: restored.map { ($0.key, $0.value) }) == model)
    }

    @Test(arguments: [false, true])
    func `a session store and its restored copy find the same sessions as a reference model`(
        isCached: Bool
    ) throws {
        var random = PRNG(seed: 5)
        let definition = Stores.session("s", key: .int, value: .int, retention: .seconds(150))
        let fixture = try StoreFixture(definition.withCaching(isCached))
        var model: [Windowed<Int>: Int] = [:]
        var latestEnd: Int64 = 0
        func matchesModel(_ store: SessionStore<Int, Int>, key: Int, around time: Int64) throws
            -> Bool
        {
            let found = try store.findSessions(key, earliestEnd: time - 20_000, latestStart: time)
                .collect()
            let expected = model.filter { session, _ in
                session.key == key && session.window.start <= time
                    && session.window.end >= max(time - 20_000, latestEnd - 149_999)
            }
            return Dictionary(uniqueKeysWithValues: found.map { ($0.key, $0.value) }) == expected
        }
        for step in 0..<600 {
            let end = Int64(max(step - Int(random.next() % 200), 3)) * 1000
            let window = Window(start: end - Int64(random.next() % 3) * 1000, end: end)
            let session = Windowed(Int(random.next() % 2), window: window)
            model[session] = random.next() % 5 == 0 ? nil : step
            try fixture.store.put(session, model[session])
            latestEnd = max(latestEnd, end)
            if step % 70 == 0 { try fixture.commit() }
            try #require(try matchesModel(fixture.store, key: session.key, around: end))
        }
        try fixture.commit()
        let restored = try fixture.restoredCopy(definition)
        for time in stride(from: latestEnd - 160_000, through: latestEnd, by: 10_000) {
            try #require(try matchesModel(restored, key: 0, around: time))
        }
    }

    @Test func `a read-only store rejects writes and a closed store rejects reads`()
        throws
    {
        let fixture = try StoreFixture(Stores.keyValue("s", key: .int, value: .int))
        let write = #expect(throws: StateStoreError.self) { try fixture.committed.put(1, 1) }
        try fixture.state.close()
        let read = #expect(throws: StateStoreError.self) { try fixture.store.get(1) }
        #expect(write?.kind == .unsupported && read?.kind == .closed)
    }
}

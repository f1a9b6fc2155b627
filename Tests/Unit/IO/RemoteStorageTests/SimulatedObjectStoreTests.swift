import Bytes
import Model
import ObjectAccess
import Ports
import SimulatedIO
import Synchronization
import Testing

@Suite final class SimulatedObjectStoreTests {
    /// The results of requests, as text.
    private final class Outcomes: Sendable {
        private let texts = Mutex<[String]>([])
        var all: [String] { texts.withLock { $0 } }

        func record<Value>(_ result: Result<Value, ObjectStorageError>) {
            let text =
                switch result {
                case .success(let value): "\((value as? [ObjectSummary])?.map(\.key) ?? [])"
                case .failure(let error): "\(error.kind)"
                }
            texts.withLock { $0.append(text) }
        }
    }

    private let time = VirtualTime(seed: 1)
    private let outcomes = Outcomes()
    private lazy var store = SimulatedObjectStore(time: time, seed: 2)
    private lazy var process = SimulatedProcess(host: "10.0.0.1", time: time)
    private lazy var client = store.client(for: process)

    @Test func `a late write takes effect after its failure, even if its process has ended`() {
        store.faults.lateWritePercent = 100
        client.write("a", bytes: [1], mode: .overwrite, completion: outcomes.record)
        #expect(time.advance(atMost: .seconds(1)) { outcomes.all == ["unavailable"] })
        #expect(store.keys.isEmpty && store.pendingLateWrites == ["a"])
        process.end()
        time.advance(.seconds(30))
        #expect(store["a"] == [1] && store.pendingLateWrites.isEmpty)
    }

    @Test func `a paused process gets its completions later, and an ended process gets none`() {
        client.delete("a", completion: outcomes.record)
        process.pause()
        time.advance(.seconds(1))
        #expect(outcomes.all.isEmpty)
        process.resume()
        time.advance(.seconds(1))
        client.delete("a", completion: outcomes.record)
        process.end()
        time.advance(.seconds(1))
        #expect(outcomes.all.count == 1 && store.requestCount == 2)
    }

    @Test func `neither an upload during an outage nor a second creation changes an object`() {
        for (byte, outage) in [(1, .accessDenied), (2, nil), (3, nil)]
            as [(UInt8, ObjectStorageError.Kind?)]
        {
            store.outage = outage
            client.write("a", bytes: [byte], mode: .createOnly, completion: outcomes.record)
            time.advance(.seconds(1))
        }
        #expect(outcomes.all == ["accessDenied", "[]", "alreadyExists"] && store["a"] == [2])
    }

    @Test func `listing all objects follows every page, up to the count limit`() {
        store.pageSize = 2
        for key in ["a", "b1", "b2", "b3", "c"] { store[key] = .empty }
        for limit in [3, 2] {
            client.listAll(prefix: "b", countLimit: limit, completion: outcomes.record)
            time.advance(.seconds(1))
        }
        #expect(outcomes.all == [#"["b1", "b2", "b3"]"#, "rejected"])
    }
}

import Dispatch
import Ports
import Synchronization
import Testing

@testable import Networking

@Suite("Resolver")
struct ResolverTests {
    @Test func `the resolver shares one slow DNS lookup among all connection attempts to a host`() {
        let lookups = Atomic(0)
        let ports = Mutex<[UInt16]>([])
        let (release, done) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))
        let resolver = Resolver { _, port in
            lookups.add(1, ordering: .relaxed)
            _ = release.wait(timeout: .now() + 30)
            return Resolver.lookUpName("127.0.0.1", port)
        }
        for port in UInt16(1)...20 {
            resolver.resolve("slow.example", port: port) { outcome in
                if case .success(let found) = outcome { ports.withLock { $0 += found.map(\.port) } }
                done.signal()
            }
        }
        release.signal()
        for _ in 1...20 { #expect(done.wait(timeout: .now() + 60) == .success) }
        let (count, resolved) = (lookups.load(ordering: .relaxed), ports.withLock { $0 })
        #expect(count == 1)
        #expect(resolved == Array(1...20))
    }
}

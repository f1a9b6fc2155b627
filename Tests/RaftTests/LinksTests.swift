import Model
import TestSupport
import Testing

@testable import Raft

@Suite("Peer retry backoff")
struct LinksTests {
    private static let peer = Raft.Peer.replica(BrokerID(2))
    private static let pause = Duration.milliseconds(20)

    /// Returns the backoff in milliseconds after each of `count` consecutive failures.
    private func pauses(_ links: inout Links, _ count: Int) -> [Int64] {
        var now = Instant.zero
        return (0..<count).map { _ in
            links.failed(Self.peer, now: now, pause: Self.pause)
            let next = links.nextDeadline(after: now)
            defer { now = next }
            return (next - now).inMilliseconds
        }
    }

    @Test func `the retry backoff doubles up to its maximum while a peer is unreachable`() {
        var links = Links()
        #expect(pauses(&links, 6) == [20, 40, 80, 160, 160, 160])
    }

    @Test func `a message from a peer resets its failure backoff`() {
        var links = Links()
        _ = pauses(&links, 4)
        let now = Instant.zero
        #expect(!links.isReady(Self.peer, now: now))
        links.heard(Self.peer)
        #expect(links.isReady(Self.peer, now: now))
        #expect(pauses(&links, 1) == [20])
    }

    @Test func `a message from a peer does not cancel the backoff after an error response`() {
        var links = Links()
        let until = Instant.zero + Self.pause
        links.rest(Self.peer, until: until)
        links.heard(Self.peer)
        #expect(!links.isReady(Self.peer, now: .zero))
        #expect(links.isReady(Self.peer, now: until))
    }
}

import Model
import TestSupport
import Testing

@testable import Raft

@Suite("Peer retry backoff")
struct PeerRequestManagerTests {
    private static let peer = Raft.Peer.replica(BrokerID(2))
    private static let backoff = Duration.milliseconds(20)

    /// Returns the backoff in milliseconds after each of `count` consecutive failures.
    private func backoffs(_ links: inout PeerRequestManager, _ count: Int) -> [Int64] {
        var now = Instant.zero
        return (0..<count).map { _ in
            links.requestFailed(Self.peer, now: now, backoff: Self.backoff)
            let next = links.nextDeadline(after: now)
            defer { now = next }
            return (next - now).inMilliseconds
        }
    }

    @Test func `the retry backoff doubles up to its maximum while a peer is unreachable`() {
        var links = PeerRequestManager()
        #expect(backoffs(&links, 6) == [20, 40, 80, 160, 160, 160])
    }

    @Test func `a message from a peer resets its failure backoff`() {
        var links = PeerRequestManager()
        _ = backoffs(&links, 4)
        let now = Instant.zero
        #expect(!links.isReady(Self.peer, now: now))
        links.messageReceived(Self.peer)
        #expect(links.isReady(Self.peer, now: now))
        #expect(backoffs(&links, 1) == [20])
    }

    @Test func `a message from a peer does not cancel the backoff after an error response`() {
        var links = PeerRequestManager()
        let until = Instant.zero + Self.backoff
        links.backOff(Self.peer, until: until)
        links.messageReceived(Self.peer)
        #expect(!links.isReady(Self.peer, now: .zero))
        #expect(links.isReady(Self.peer, now: until))
    }
}

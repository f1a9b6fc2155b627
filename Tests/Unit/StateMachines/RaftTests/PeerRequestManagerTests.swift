import Model
import TestSupport
import Testing

@testable import Raft

@Suite("Peer retry backoff")
struct PeerRequestManagerTests {
    private static let peer = Raft.Peer.replica(BrokerID(2))
    private static let backoff = Duration.milliseconds(20)

    /// Returns the backoff in milliseconds after each of `count` consecutive failures.
    private func backoffs(_ requests: inout PeerRequestManager, _ count: Int) -> [Int64] {
        var now = Instant.zero
        return (0..<count).map { _ in
            requests.requestFailed(Self.peer, now: now, backoff: Self.backoff)
            let next = requests.nextDeadline(after: now)
            defer { now = next }
            return (next - now).inMilliseconds
        }
    }

    @Test func `the retry backoff doubles up to its maximum while a peer is unreachable`() {
        var requests = PeerRequestManager()
        #expect(backoffs(&requests, 6) == [20, 40, 80, 160, 160, 160])
    }

    @Test
    func `a message from a Raft peer resets the backoff caused by failed requests to that peer`() {
        var requests = PeerRequestManager()
        _ = backoffs(&requests, 4)
        let now = Instant.zero
        #expect(!requests.isReady(Self.peer, now: now))
        requests.messageReceived(Self.peer)
        #expect(requests.isReady(Self.peer, now: now))
        #expect(backoffs(&requests, 1) == [20])
    }

    @Test
    func `a message from a Raft peer does not cancel the backoff caused by an error response`() {
        var requests = PeerRequestManager()
        let until = Instant.zero + Self.backoff
        requests.backOff(Self.peer, until: until)
        requests.messageReceived(Self.peer)
        #expect(!requests.isReady(Self.peer, now: .zero))
        #expect(requests.isReady(Self.peer, now: until))
    }
}

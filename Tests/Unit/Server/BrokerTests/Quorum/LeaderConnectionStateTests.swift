import Model
import Ports
import TestSupport
import Testing

@testable import KRaftServer

@Suite("Connection state of the quorum leader")
struct LeaderContactTests {
    private static func contactAfterResponse() -> LeaderConnectionState {
        var contact = LeaderConnectionState()
        contact.track(2)
        contact.recordResponse(from: 2)
        return contact
    }

    @Test func `a broken connection to the quorum leader is reported once as a lost leader`() {
        var contact = Self.contactAfterResponse()
        contact.connectionBroke(to: 2, at: .zero + .seconds(5))
        contact.connectionBroke(to: 2, at: .zero + .seconds(6))
        #expect(contact.takeLost() == LostLeader(id: 2, since: .zero + .seconds(5)))
        #expect(contact.takeLost() == nil)
    }

    @Test(arguments: [NetworkError.Kind.refused, .timedOut])
    func `after a reset the leader counts as exited only if a new connection is refused`(
        next: NetworkError.Kind
    ) {
        var contact = Self.contactAfterResponse()
        for kind in [.reset, next] {
            let error = NetworkError(kind, operation: "connect", address: "leader:9093", reason: "")
            contact.connectionBroke(to: 2, .failed(error), at: .zero)
        }
        #expect(contact.takeLost()?.hasExited == (next == .refused))
    }

    @Test func `the quorum leader is not reported as lost if it responds on another connection`() {
        var contact = Self.contactAfterResponse()
        contact.connectionBroke(to: 2, at: .zero)
        contact.recordResponse(from: 2)
        #expect(contact.takeLost() == nil)
    }

    @Test func `a quorum leader that never responded is not reported as lost`() {
        var contact = LeaderConnectionState()
        contact.track(2)
        contact.connectionBroke(to: 2, at: .zero)
        #expect(contact.takeLost() == nil)
    }

    @Test func `a broken connection to another node does not mark the leader as lost`() {
        var contact = Self.contactAfterResponse()
        contact.recordResponse(from: 3)
        contact.connectionBroke(to: 3, at: .zero)
        #expect(contact.takeLost() == nil)
    }

    @Test func `the lost-leader state is reset when the leader changes`() {
        var contact = Self.contactAfterResponse()
        contact.connectionBroke(to: 2, at: .zero)
        contact.track(2)
        #expect(contact != LeaderConnectionState())
        contact.track(3)
        #expect(contact.takeLost() == nil)
    }
}

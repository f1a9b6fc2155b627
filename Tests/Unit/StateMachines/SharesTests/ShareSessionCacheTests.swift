import Model
import TestSupport
import Testing

@testable import Shares

@Suite("Share sessions")
struct ShareSessionCacheTests {
    private let ann = ShareSessionKey(group: "g", id: "ann")
    private let bob = ShareSessionKey(group: "g", id: "bob")
    private let orders = (0..<4).map { PartitionKey(TopicID(UUID(high: 1, low: 2)), $0) }

    @Test func `a share session keeps its partitions and rotates their order with each fetch`()
        throws
    {
        let sessions = SessionCacheBox(countMax: 2)
        #expect(
            try sessions.all.begin(ann, with: [orders[0], orders[1], orders[0]], on: 7)
                == Array(orders[0...1]))
        #expect(try sessions.all.advance(ann, 1) == [orders[1], orders[0]])
        #expect(
            try sessions.all.advance(ann, 2, adding: [orders[2]]) == [
                orders[2], orders[0], orders[1],
            ])
        #expect(
            try sessions.all.advance(ann, 3, removing: [orders[0], orders[3]]) == [
                orders[2], orders[1],
            ])
        #expect(sessions.all.partitionCount == 2)
    }

    @Test func `acknowledge-only requests do not rotate the partition order of a share session`()
        throws
    {
        let sessions = SessionCacheBox(countMax: 1)
        var firsts = [try sessions.all.begin(ann, with: Array(orders[0...1]), on: 7).first]
        for epoch in 1...6 as ClosedRange<Int32> {
            let isFetch = epoch % 2 == 0
            let all = try sessions.all.advance(ann, epoch, wantsRecords: isFetch)
            if isFetch { firsts.append(all.first) }
        }
        #expect(firsts == [orders[0], orders[1], orders[0], orders[1]])
    }

    @Test func `a share session keeps only a limited number of unknown partitions`() throws {
        let sessions = SessionCacheBox(countMax: 2)
        let many = (0..<1500).map { PartitionKey(TopicID(UUID(high: 3, low: 4)), $0) }
        let orders = Set(self.orders)
        let first = try sessions.all.begin(ann, with: many + self.orders, on: 7) {
            orders.contains($0)
        }
        #expect(first == Array(many.prefix(1000)) + self.orders)
        let next = try sessions.all.advance(ann, 1, adding: [many[1200]]) { orders.contains($0) }
        #expect(next.count == 1004)
        // The partitions are known to the broker now, so the limit no longer applies.
        #expect(try sessions.all.advance(ann, 2, adding: [many[1200]]).count == 1005)
    }

    @Test func `a request with an unknown share session or a wrong session epoch is rejected`()
        throws
    {
        let sessions = SessionCacheBox(countMax: 2)
        #expect(throws: ShareSessionError.unknown) { try sessions.all.advance(ann, 1) }
        _ = try sessions.all.begin(ann, with: orders, on: 7)
        _ = try sessions.all.advance(ann, 1)
        #expect(throws: ShareSessionError.invalidEpoch) { try sessions.all.advance(ann, 1) }
        #expect(throws: ShareSessionError.invalidEpoch) { try sessions.all.advance(ann, 3) }
    }

    @Test
    func `a full share session cache rejects a new session unless the member already has one`()
        throws
    {
        let sessions = SessionCacheBox(countMax: 1)
        _ = try sessions.all.begin(ann, with: orders, on: 7)
        #expect(throws: ShareSessionError.limitReached) {
            try sessions.all.begin(bob, with: orders, on: 8)
        }
        _ = try sessions.all.begin(ann, with: orders, on: 9)
        #expect(sessions.end(ann))
        #expect(!sessions.end(ann))
        _ = try sessions.all.begin(bob, with: orders, on: 8)
    }

    @Test func `a share session ends when its current connection closes, not an earlier one`()
        throws
    {
        let sessions = SessionCacheBox(countMax: 3)
        _ = try sessions.all.begin(ann, with: orders, on: 7)
        _ = try sessions.all.begin(ann, with: orders, on: 8)
        _ = try sessions.all.begin(bob, with: orders, on: 8)
        #expect(sessions.all.connectionClosed(7) == [])
        #expect(sessions.all.connectionClosed(8) == [ann, bob])
        #expect(sessions.all.count == 0)
    }
}

private final class SessionCacheBox {
    var all: ShareSessionCache
    init(countMax: Int) { all = ShareSessionCache(countMax: countMax) }
    func end(_ member: ShareSessionKey) -> Bool { all.end(member) }
}

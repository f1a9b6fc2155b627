import Model
import Testing

@testable import ConnectMirror

@Suite("MirrorMaker's rules")
struct MirrorRuleTests {
    @Test func `a replication policy classifies a topic by the aliases and suffix in its name`() {
        let (standard, identity) = (ReplicationPolicy(), ReplicationPolicy(keepsNames: true))
        let custom = ReplicationPolicy(separator: "__", internalSeparator: "__")
        // The flow is A->B. The flags state whether the topic forms a cycle, is a heartbeat topic, and is internal.
        let cases: [(ReplicationPolicy, topic: String, remote: String, flags: [Bool])] = [
            (standard, "orders", "A.orders", [false, false, false]),
            (standard, "C.B.orders", "A.C.B.orders", [true, false, false]),
            (standard, "orders.B", "A.orders.B", [false, false, false]),
            (standard, "B..", "A.B..", [false, false, false]),
            (standard, "C.heartbeats", "A.C.heartbeats", [false, true, false]),
            (standard, "C.checkpoints.internal", "A.C.checkpoints.internal", [false, false, true]),
            (standard, "app.internal", "A.app.internal", [false, false, false]),
            (identity, "B.orders", "B.orders", [false, false, false]),
            (identity, "B.heartbeats", "A.B.heartbeats", [true, true, false]),
            (custom, "B__orders", "A__B__orders", [true, false, false]),
            (custom, "mm2-x__internal", "A__mm2-x__internal", [false, false, true]),
            (ReplicationPolicy(separator: ""), "B", "AB", [false, false, false]),
        ]
        for (policy, topic, remote, flags) in cases {
            let found = [
                policy.wasMirrored(from: "B", topic), policy.isHeartbeats(topic),
                policy.isInternal(topic),
            ]
            #expect(found == flags && policy.remoteTopic(topic, from: "A") == remote, "\(topic)")
        }
    }

    @Test(arguments: 0..<3 as Range<UInt64>)
    func `offset translation skips no record despite gaps, restarts and lost syncs`(seed: UInt64) {
        var random = PRNG(seed: seed)
        var (selector, history) = (OffsetSyncSelector(), OffsetSyncHistory())
        let source = (0..<1_500 as Range<Int64>).filter { _ in random.next() % 10 != 0 }
        // The source offset of each record in the target partition. Nil is a transaction marker.
        var target: [Int64?] = []
        var next = 0
        while next < source.count {
            let (upstream, downstream) = (source[next], Int64(target.count))
            target.append(upstream)
            if selector.needsSync(upstream: upstream, downstream: downstream, lagMax: 7),
                random.next() % 8 != 0
            {
                history.add(upstream: upstream, downstream: downstream)
            }
            next += 1
            if random.next() % 40 == 0 { target.append(nil) }
            if random.next() % 200 == 0 { (next, selector) = (max(next - 50, 0), .init()) }
        }
        var translatedCount = 0
        let skipping = stride(from: 0 as Int64, through: 1_500, by: 13).filter { committed in
            guard let offset = history.translate(committed) else { return false }
            translatedCount += 1
            let readable = Set(target.dropFirst(Int(offset)))
            return source.contains { $0 >= committed && !readable.contains($0) }
        }
        #expect(skipping.isEmpty && translatedCount > 100)
    }

    @Test
    func
        `discarding old offset syncs makes a group reread at most half of its lag in addition`()
    {
        var history = OffsetSyncHistory()
        let latest: Int64 = 500_000
        for offset in stride(from: 0, through: latest, by: 100) {
            history.add(upstream: offset, downstream: offset)
        }
        let imprecise = stride(from: 0, through: latest, by: 997).filter { committed in
            committed - (history.translate(committed) ?? .min / 2) > 100 + (latest - committed) / 2
        }
        #expect(imprecise.isEmpty && history.count < 80)
    }

    @Test func `offset syncs from before a topic was recreated are discarded`() {
        var history = OffsetSyncHistory()
        for (upstream, downstream) in [(0, 0), (100, 100), (500, 0), (-1, 5), (600, Int64.max)] {
            history.add(upstream: Int64(upstream), downstream: downstream)
        }
        #expect([100, 500, .max].map(history.translate) == [nil, 0, 1])
    }

    @Test func `a checkpoint is outdated only if the target partition has since lost records`() {
        var history = OffsetSyncHistory()
        for (upstream, downstream) in [(100, 0), (200, 100)] as [(Int64, Int64)] {
            history.add(upstream: upstream, downstream: downstream)
        }
        let checkpoints: [(Int64, Int64)] = [
            (50, 0), (150, 1), (200, 100), (900, 101), (50, 50), (200, 101), (900, 102),
        ]
        let contradicted = checkpoints.map { history.contradicts(upstream: $0, downstream: $1) }
        #expect(contradicted == [false, false, false, false, true, true, true])
    }
}

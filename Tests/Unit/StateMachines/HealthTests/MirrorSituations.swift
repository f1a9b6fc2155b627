import InternalRecords
import Model
import Testing

@testable import Health

extension Situation {
    static let mirrors: [Situation] = [
        Situation("a mirror that keeps up", "") { $0.addMirror() },
        Situation("a mirror that has failed over", "") { $0.addMirror(.stopped) },
        Situation("an unreachable source", "warning mirror-source") {
            $0.addMirror(problems: ["No new cut can be taken."], sourceFailure: "refused")
        },
        Situation("a failed mirrored topic", "warning mirror-failed") {
            $0.addMirror(.failed, failure: "x")
        },
        Situation("an incomplete failover", "error mirror-failed") {
            $0.addMirror(.stopped, failure: "x")
        },
        Situation("a former source that takes writes", "warning mirror-diverged") {
            $0.addMirror(.stopped)
            $0[node: 2].mirrors[0].progress?.divergedTopics = ["t"]
        },
        Situation("a topic that a switch has made read-only", "warning mirror-fence") {
            $0[node: 2].fencedTopics = ["t"]
        },
        Situation("a mirror with a problem", "warning mirror-stalled") {
            $0.addMirror(problems: ["x"])
        },
        Situation("an unfinished failover", "warning mirror-stalled") { $0.addMirror(.stopping) },
        Situation("a paused mirrored topic", "warning mirror-paused") { $0.addMirror(.paused) },
        Situation("a mirror with a warning", "note mirror-limitation") {
            $0.addMirror(warnings: ["x"])
        },
        Situation("no coordinator describes a mirror", "warning broker-unknown") {
            $0.addMirror()
            $0[node: 2].mirrors[0].progress = nil
        },
        Situation("a node does not coordinate a mirror", "") {
            $0.addMirror(.failed)
            ($0.observingNode, $0.nodes[BrokerID(2)]) = (BrokerID(1), nil)
        },
        Situation("an isolated broker has a stale mirror", "error isolated-broker") {
            $0.addMirror(.paused)
            let stale = $0[node: 2].mirrors
            $0.addMirror()
            ($0[node: 1].mirrors, $0.brokers[0].isIsolated) = (stale, true)
        },
    ]
}

extension ClusterHealthData {
    /// Adds a mirror of the topic `t`, which broker 2 coordinates.
    fileprivate mutating func addMirror(
        _ phase: MirrorPhase = .mirroring, failure: String = "", problems: [String] = [],
        warnings: [String] = [], sourceFailure: String? = nil
    ) {
        let described = ClusterMirrorResult.Mirror(
            bootstrapServers: "s:1", problems: problems, warnings: warnings,
            topics: [.mirrored(phase, failure: failure)])
        for number: Int32 in 1...3 {
            let progress = MirrorHealthData.Progress(described, sourceFailure: sourceFailure)
            self[node: number].mirrors = [
                .init(name: "dr", coordinator: BrokerID(2), progress: number == 2 ? progress : nil)
            ]
        }
    }
}

extension ClusterMirrorResult.Topic {
    /// Returns a topic with two partitions. A topic that is being copied lags by 7 records and by 0.3 s.
    fileprivate static func mirrored(
        _ phase: MirrorPhase, failure: String = "", cutAgeMs: Int64 = 500
    ) -> Self {
        let partitions: [ClusterMirrorResult.Partition] =
            phase.isCopying
            ? [
                .init(sourceOffset: 10, destinationOffset: 7, lagMs: 300),
                .init(index: 1, sourceOffset: 4, destinationOffset: 0, lagMs: 100),
            ] : [.init(), .init(index: 1)]
        return Self(
            name: "t", phaseCode: phase.rawValue, failure: failure, cutAgeMs: cutAgeMs,
            partitions: partitions)
    }
}

@Suite("The lag of a mirror")
struct MirrorHealthDataTests {
    @Test func `a mirror has the total lag and the oldest cut of its active topics`() {
        // Each row has the topics, the source's failure, and the lag, its time and the cut's age.
        let rows: [([ClusterMirrorResult.Topic], String?, [Int64?])] = [
            ([.mirrored(.mirroring), .mirrored(.switching)], nil, [14, 300, 500]),
            ([.mirrored(.mirroring), .mirrored(.stopped, cutAgeMs: 9_000)], nil, [7, 300, 500]),
            (
                [.mirrored(.mirroring), .mirrored(.paused, cutAgeMs: 9_000)], nil,
                [nil, 9_000, 9_000]
            ),
            ([.mirrored(.mirroring, cutAgeMs: -1)], nil, [7, 300, nil]),
            ([.mirrored(.mirroring)], "refused", [nil, 300, 500]),
            ([.mirrored(.stopped)], nil, [nil, nil, nil]),
        ]
        for (topics, failure, expected) in rows {
            let mirror = MirrorHealthData(
                name: "dr", coordinator: BrokerID(1),
                progress: .init(.init(topics: topics), sourceFailure: failure))
            let found = [mirror.lag, mirror.lagTime?.inMilliseconds, mirror.cutAge?.inMilliseconds]
            #expect(found == expected)
        }
    }
}

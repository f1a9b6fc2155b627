import BackupCore
import InternalRecords
import MirrorCore
import Model
import TestSupport
import Testing

struct CutAttemptTests {
    private let a = TopicPartition("t", 0)
    private let b = TopicPartition("t", 1)

    private func progress(
        end: Int64, committed: Int64? = nil, generation: Int64 = 1,
        _ runs: ClusterMirrorReport.Run...
    ) -> CutAttempt.Progress {
        CutAttempt.Progress(
            ClusterMirrorReport.Partition(
                logEndOffset: end, highWatermark: committed ?? end, generation: generation,
                runs: runs))
    }

    private func committedRun(_ offsets: Range<Int64>, marker: Int64) -> ClusterMirrorReport.Run {
        .init(
            producerID: 7, firstOffset: offsets.lowerBound, endOffset: offsets.upperBound,
            markerOffset: marker,
            isCommitted: true)
    }

    /// Returns an attempt with the given sweeps, between which producer 7 was always settled.
    private func attempt(_ sweeps: (Offset, Offset)...) -> CutAttempt {
        var attempt = CutAttempt([a: progress(end: 0), b: progress(end: 0)])
        for (index, sweep) in sweeps.enumerated() {
            if index > 0 { attempt.receive(settled: [7]) }
            attempt.receive(sweep: [a: sweep.0, b: sweep.1])
        }
        return attempt
    }

    private func summary(_ result: CutAttempt.SearchResult) -> String {
        switch result {
        case .found(let cut):
            [a, b].compactMap { cut.partitions[$0] }
                .map {
                    "end \($0.endOffset) stable \($0.stableOffset) commits \($0.committedProducerIDs)"
                }
                .joined(separator: "; ")
        case .behind(let partition): "behind \(partition)"
        case .undecided(let partition, _): "undecided \(partition)"
        case .invalid(let partition): "invalid \(partition)"
        }
    }

    @Test func `a transaction that commits after the cut limits the stable offset`() {
        let result = attempt((5, 3), (5, 3), (6, 3)).search([
            a: progress(end: 6, committedRun(2..<4, marker: 5)), b: progress(end: 3),
        ])
        #expect(summary(result) == "end 5 stable 2 commits []; end 3 stable 3 commits []")
    }

    @Test
    func `a transaction with a marker in the cut counts as committed where its marker is missing`()
    {
        let result = attempt((2, 1), (2, 3), (2, 3)).search([
            a: progress(end: 2, committedRun(0..<1, marker: 1)),
            b: progress(end: 3, committedRun(0..<2, marker: 2)),
        ])
        #expect(summary(result) == "end 2 stable 2 commits []; end 2 stable 2 commits [7]")
    }

    @Test func `a cut waits until the destination has committed its records`() {
        let result = attempt((5, 3), (5, 3)).search([
            a: progress(end: 5), b: progress(end: 3, committed: 2),
        ])
        #expect(summary(result) == "behind t-1")
    }

    @Test func `a new generation or a decreasing high watermark invalidates the attempt`() {
        let results = [
            attempt((5, 3), (5, 3)).search([
                a: progress(end: 5, generation: 2), b: progress(end: 3),
            ]),
            attempt((5, 3), (5, 2)).search([a: progress(end: 5), b: progress(end: 3)]),
        ]
        #expect(results.map(summary) == ["invalid t-0", "invalid t-1"])
    }
}

import InternalRecords
import MirrorCore
import Model
import TestSupport
import Testing

/// Tests of two sites that share the offsets 0 to 99. The failover has appended two markers in the promoted site.
struct TopicOwnershipTests {
    private func site(
        _ name: String, end: Int64, copying source: String? = nil, phase: MirrorPhase = .stopped,
        epoch: Int32 = 1_000, wasSwitched: Bool = false, isFenced: Bool = false
    ) -> TopicOwnership.TopicState {
        let id = UUID(high: 1, low: 1)
        let state = source.map {
            MirroredTopicState(
                phaseCode: phase.rawValue, sourceClusterID: $0, sourceTopicID: id,
                wasSwitched: wasSwitched, failoverEpoch: epoch,
                partitions: [.init(endOffset: 100, sharedEndOffset: 80, failoverMarkerCount: 2)])
        }
        return .init(
            clusterID: name, topicID: id, mirrorState: state, logEnds: [end], isFenced: isFenced)
    }

    private func start(
        in local: TopicOwnership.TopicState, from remote: TopicOwnership.TopicState,
        isConfirmed: Bool = false
    ) -> String {
        switch TopicOwnership(local: local, remote: remote).start(isConfirmed: isConfirmed) {
        case .align(let found): "align \(found.localWrites) \(found.remoteWrites)"
        case .requireConsent(let found): "consent \(found.localWrites) \(found.remoteWrites)"
        case let other: "\(other)"
        }
    }

    @Test func `after a drill, the destination resumes freely and the live source needs consent`() {
        let (source, destination) = (site("a", end: 1_100), site("b", end: 102, copying: "a"))
        #expect(start(in: destination, from: source) == "align 0 1000")
        #expect(start(in: source, from: destination) == "consent 1000 0")
    }

    @Test func `a former source without later writes fails back without consent`() {
        let (source, destination) = (site("a", end: 100), site("b", end: 150, copying: "a"))
        #expect(start(in: source, from: destination) == "align 0 48")
        #expect(start(in: destination, from: source) == "consent 48 0")
    }

    @Test func `if both sites have taken writes, each direction needs consent`() {
        let (source, destination) = (site("a", end: 105), site("b", end: 150, copying: "a"))
        #expect(start(in: source, from: destination) == "consent 5 48")
        #expect(start(in: destination, from: source) == "consent 48 5")
        #expect(start(in: source, from: destination, isConfirmed: true) == "align 5 48")
    }

    @Test func `records that the other site has lost count as the local site's writes`() {
        let destination = site("b", end: 102, copying: "a")
        #expect(start(in: destination, from: site("a", end: 70)) == "consent 30 0")
    }

    @Test func `after a switch, the read-only source can only become the copy`() {
        let source = site("a", end: 104, isFenced: true)
        let destination = site("b", end: 102, copying: "a", wasSwitched: true)
        #expect(start(in: source, from: destination) == "align 0 0")
        #expect(start(in: destination, from: source, isConfirmed: true) == "rejectFencedSource")
        #expect(start(in: site("a", end: 104), from: destination) == "consent 4 0")
    }

    @Test func `the later of two failovers determines the promoted site`() {
        let first = site("b", end: 110, copying: "a", epoch: 1_000)
        let second = site("a", end: 102, copying: "b", epoch: 3_000)
        #expect(start(in: first, from: second) == "consent 10 0")
        #expect(start(in: second, from: first) == "align 0 10")
    }

    @Test func `a cancelled alignment does not turn the local writes into shared records`() {
        let cancelled = site("b", end: 100, copying: "a", epoch: -1)
        #expect(start(in: cancelled, from: site("a", end: 200)) == "consent 20 120")
    }

    @Test func `a running mirror cannot be reversed, and a third cluster shares no records`() {
        let (source, copy) = (site("a", end: 9), site("b", end: 9, copying: "a", phase: .paused))
        #expect(start(in: source, from: copy, isConfirmed: true) == "rejectCycle")
        #expect(start(in: copy, from: source) == "keep")
        #expect(start(in: source, from: site("b", end: 9, copying: "c")) == "adoptIfEmpty")
    }
}

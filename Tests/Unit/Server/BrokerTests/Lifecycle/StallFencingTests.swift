import Testing

@testable import ClusterMembership

@Suite("StallFencing")
struct StallFencingTests {
    @Test(arguments: [true, false])
    func `a broker requests its fencing only if its storage is still stalled after a commit`(
        isStillStalled: Bool
    ) {
        var state = StallFencing.healthy
        for _ in 0..<2 {
            state.storageChecked(isStalled: true, isFenced: false, hasActivePeer: true)
        }
        #expect(state == .requestingCommit)
        let needsCheck = state.commitConfirmed()
        #expect(needsCheck)
        state.storageChecked(isStalled: isStillStalled, isFenced: false, hasActivePeer: true)
        #expect(state == (isStillStalled ? .requestingFence : .healthy))
    }

    @Test(arguments: [true, false])
    func `a stalled broker without an active peer only keeps an existing fence`(isFenced: Bool) {
        var state = StallFencing.healthy
        state.storageChecked(isStalled: true, isFenced: isFenced, hasActivePeer: false)
        #expect(state == (isFenced ? .requestingFence : .healthy))
    }
}

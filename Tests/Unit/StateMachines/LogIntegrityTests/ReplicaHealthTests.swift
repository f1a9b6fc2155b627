import LogIntegrity
import Model
import TestSupport
import Testing

@Suite("ReplicaHealth")
struct ReplicaHealthTests {
    @Test(arguments: [DamagedRange.Cause.missing, .corrupt])
    func `a damaged range needs a rebuild, and blocks reads permanently only after a failed repair`(
        cause: DamagedRange.Cause
    ) {
        var health = ReplicaHealth(
            damagedRanges: [DamagedRange(cause, offsets: 5..<9, firstUndecidedOffset: 3)])
        #expect(health.rebuildCause(isCompacted: false) == .damage)
        for state in [RepairState.pending, .failed] {
            health.repairState = state
            let ranges = [false, true].map {
                health.firstUnreadableRange(from: 0, isReadCommitted: $0, stopsAtGaps: true)
            }
            let starts: [Offset] = [5, 3]
            #expect(
                ranges
                    == starts.map { CorruptRange(from: $0, to: 9, isUnrepaired: state == .failed) })
        }
    }

    @Test func `a suspected range blocks reads, but needs no rebuild`() {
        var health = ReplicaHealth()
        health.suspectedRanges = [5..<9]
        #expect(health.rebuildCause(isCompacted: false) == nil)
        let range = health.firstUnreadableRange(from: 0, isReadCommitted: false, stopsAtGaps: true)
        #expect(range == CorruptRange(from: 5, to: 9))
    }
}

import LogIntegrity
import Model
import TestSupport
import Testing

@Suite("ReplicaHealth")
struct ReplicaHealthTests {
    @Test(arguments: [DamagedRange.Cause.missing, .corrupt])
    func `a damaged range keeps a replica out of the ISR until its repair has failed`(
        cause: DamagedRange.Cause
    ) {
        let damaged = DamagedRange(cause, offsets: 5..<9, firstUndecidedOffset: 5)
        let states = [
            CorruptRange(from: 5, to: 9, isSuspected: true), CorruptRange(from: 5, to: 9),
            CorruptRange(from: 5, to: 9, isUnrepaired: true),
        ]
        let found = states.map {
            ReplicaHealth(damagedRanges: [damaged], corruptRanges: [$0]).isBeingRepaired
        }
        #expect(found == [true, true, false])
    }
}

import Model
import Testing

@testable import Groups

@Suite("A classic group with a rebalance timeout of zero")
struct ZeroRebalanceTimeoutTests {
    @Test
    func
        `a classic group with a zero rebalance timeout does not busy-loop while awaiting a rejoin`()
    {
        let now = Instant.zero
        var group = ClassicGroup(id: "g")
        var turn = GroupEventContext(
            now: now, time: Timestamp(0), settings: .withoutAssignmentDelay, random: PRNG(seed: 1))
        group.add(
            ClassicMember(
                id: "m", instanceID: "static", client: GroupClientInfo(id: "", host: ""),
                joinOrder: 0,
                sessionTimeout: .seconds(45), rebalanceTimeout: .zero, protocols: [], deadline: now),
            &turn)
        group.completeJoin(&turn)
        #expect(turn.timers.map(\.due) == [now + ClassicGroup.joinRetryMin])
    }
}

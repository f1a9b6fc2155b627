import Testing

@testable import Groups

@Suite("Member state codes")
struct MemberStateCodeTests {
    private let states: [MemberReconciliationState] = [.stable, .unrevoked, .unreleased]

    @Test
    func `member states use the same numeric codes as Kafka's consumer and streams group records`()
    {
        #expect(states.map(\.consumerRecordCode) == [0, 1, 2])
        #expect(states.map(\.rawValue) == [1, 2, 3])
    }

    @Test func `the member state codes of a consumer group record decode to their states`() {
        let decoded = zip([0, 1, 2] as [Int8], states).map { code, state in
            MemberReconciliationState(consumerRecordCode: code, isRevoking: state == .unrevoked)
        }
        #expect(decoded == states)
    }
}

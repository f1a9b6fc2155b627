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

    @Test
    func
        `member state codes written by Kafka and by earlier Martlet builds decode to the same states`()
    {
        let encodings: [[Int8]] = [[0, 1, 2], [1, 2, 3]]
        for codes in encodings {
            let decoded = zip(codes, states).map { code, state in
                MemberReconciliationState(consumerRecordCode: code, isRevoking: state == .unrevoked)
            }
            #expect(decoded == states)
        }
    }
}

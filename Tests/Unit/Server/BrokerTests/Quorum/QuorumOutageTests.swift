import Health
import Model
import Ports
import TestSupport
import Testing

@testable import KRaftServer

@Suite("Diagnosis of a quorum without a leader")
struct QuorumOutageTests {
    private func discardsData(_ outage: QuorumOutage, voterCount: Int32 = 3) -> Bool {
        let voters = (1...voterCount).map { BrokerID($0) }
        return outage.diagnosis(voters: voters, own: 1).remedies.contains { $0.discardsData }
    }

    @Test func `the only voter is not advised to recover the quorum`() {
        #expect(!discardsData(QuorumOutage(since: .zero), voterCount: 1))
    }

    @Test(arguments: [false, true])
    func `a node is advised to recover the quorum only after it has seen a wiped voter`(
        doesMajorityRespond: Bool
    ) {
        var outage = QuorumOutage(since: .zero)
        if doesMajorityRespond { outage.responding = [2] }
        #expect(!discardsData(outage))
        outage.wipedVoters = [2]
        #expect(discardsData(outage))
    }
}

import Health
import Model
import Ports
import TestSupport
import Testing

@testable import KRaftServer

@Suite("Diagnosis of a quorum without a leader")
struct QuorumOutageTests {
    @Test(arguments: [1, 3])
    func `only a node with other voters is advised to recover the quorum`(voterCount: Int32) {
        let voters = (1...voterCount).map { BrokerID($0) }
        let remedies = QuorumOutage(since: .zero).diagnosis(voters: voters, own: 1).remedies
        let discardsData = remedies.contains { $0.discardsData }
        #expect(discardsData == (voterCount > 1))
    }
}

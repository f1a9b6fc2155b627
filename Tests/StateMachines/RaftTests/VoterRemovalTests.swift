import Model
import Raft
import Testing

@Suite("The removal of a voter while another voter is down")
struct VoterRemovalTests {
    /// `distance` selects the voter to remove: the leader (0), the stopped voter (1) or the running follower (2).
    @Test(arguments: [0, 1, 2])
    func `the leader removes a voter only if a majority of the remaining voters is fetching`(
        distance: Int
    ) throws {
        var quorum = TestQuorum(voters: 3, observers: 0, isDynamic: true, seed: 1)
        for index in quorum.nodes.indices { quorum.start(index) }
        quorum.run(for: .seconds(5))
        let leader = try #require(quorum.leader)
        let removed = quorum.key((leader + distance) % 3)
        quorum.crash((leader + 1) % 3)
        quorum.run(for: .seconds(10))
        let request = quorum.remove(removed, at: leader)
        quorum.run(for: .seconds(10))
        let response = try #require(quorum.adminResponses[request])
        let isSafe = distance == 1
        #expect(response.error == (isSafe ? ErrorCode.none : .requestTimedOut))
        #expect(isSafe || response.message?.contains("would stop the quorum") == true)
        #expect(quorum.leader == leader)
        #expect(quorum.nodes[leader].raft?.voters.contains(removed) == !isSafe)
    }
}

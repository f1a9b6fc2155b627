import Model
import Testing

@testable import Health

@Suite("The health of a quorum whose leader's clock was set back")
struct QuorumClockTests {
    @Test func `an observer's fetch from before the jump does not make the voters look silent`() {
        var cluster = ClusterHealthData.healthy
        cluster.setVoters(
            lastFetches: [100_000, 99_900, 99_950], observers: [.replica(9, fetched: 900_000)])
        #expect(!cluster.quorum.isLost && cluster.absentVoters.isEmpty)
    }

    @Test func `a voter that has not fetched since the jump is absent`() {
        var cluster = ClusterHealthData.healthy
        cluster.setVoters(lastFetches: [100_000, 99_900, 900_000])
        #expect(!cluster.quorum.isLost && cluster.absentVoters == [BrokerID(3)])
    }
}

import Health
import Model
import TestSupport
import Testing
import WireMessages

@testable import ClientCore
@testable import ClientRuntime
@testable import Diagnostics
@testable import NodeTools

@Suite("Health that martlet status has not observed")
struct ObservedHealthTests {
    /// Returns the status of three responding brokers whose health reports `report` supplies.
    private func status(_ report: (BrokerID) -> BrokerHealthReport) throws -> StatusReport {
        var round = ProbeRoundTests.round()
        for id: BrokerID in [1, 2, 3] {
            var cluster = ProbeRoundTests.cluster()
            var response = DescribeClusterResponse()
            response.brokerHealth = report(id).field
            cluster.healthReport = BrokerHealthReport(in: response)
            round.clusters[ProbeRoundTests.address(id)] = .success(cluster)
        }
        var snapshot = try #require(round.snapshot(failingFor: [:], now: 100_000))
        snapshot.nodes = DoctorTests.snapshot().nodes
        return StatusReport(snapshot: snapshot, groups: GroupLags())
    }

    private func report(
        _ id: BrokerID, offset: Offset = 5, digest: UInt64 = 1, problem: String? = nil
    ) -> BrokerHealthReport {
        BrokerHealthReport(
            brokerID: id, metadataAge: .milliseconds(250), isMetadataStale: false,
            metadataOffset: offset,
            metadataDigest: digest, problem: problem)
    }

    @Test func `martlet status states the source and the age of its metadata`() throws {
        let healthy = try status { report($0) }
        #expect(healthy.health.verdict == .healthy)
        #expect(healthy.lines[2] == "Metadata: from broker 1, 0.2 s old")
    }

    @Test func `brokers with different metadata are reported only if their offsets are equal`()
        throws
    {
        let diverged = try status { report($0, digest: $0 == 3 ? 2 : 1) }
        #expect(diverged.health.problems.map(\.check) == ["metadata-divergence"])
        let ahead = try status { $0 == 3 ? report($0, offset: 6, digest: 2) : report($0) }
        #expect(ahead.health.verdict == .healthy)
    }

    @Test func `a broker that reports a problem of its own is not shown as up`() throws {
        let stalled = try status { report($0, problem: $0 == 2 ? "the disk is stalled" : nil) }
        #expect(stalled.nodes.map(\.state) == ["up", "not-ready", "up"])
        #expect(stalled.health.problems.map(\.evidence) == ["the disk is stalled"])
    }

    @Test func `a voter that fetches without catching up does not count as active`() {
        let behind = QuorumReplica(
            id: 3, directoryID: .unassigned, logEndOffset: 2, lastFetch: 99_950,
            lastCaughtUp: 90_000)
        let voters = [
            DoctorTests.voter(1, fetched: 100_000), DoctorTests.voter(2, fetched: 99_900), behind,
        ]
        let snapshot = DoctorTests.snapshot {
            $0.quorum = .success(
                QuorumDescription(
                    leaderID: 1, leaderEpoch: 3, highWatermark: 5, voters: voters, observers: [],
                    endpoints: [:]))
        }
        let report = StatusReport(snapshot: snapshot, groups: GroupLags())
        #expect(report.health.verdict == .degraded)
        #expect(report.lines[1] == "Quorum: leader 1, epoch 3, 2 of 3 voters active")
    }

    @Test func `a cluster whose quorum the user may not describe is unverified, not healthy`() {
        let snapshot = DoctorTests.snapshot {
            $0.quorum = .failure(.rejected(.clusterAuthorizationFailed, message: nil))
        }
        #expect(StatusReport(snapshot: snapshot, groups: GroupLags()).health.verdict == .unverified)
    }
}

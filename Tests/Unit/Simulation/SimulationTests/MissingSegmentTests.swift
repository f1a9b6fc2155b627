import InvariantChecking
import Metadata
import Model
import SimulatedIO
import Simulation
import Testing

@Suite("Missing segments")
struct MissingSegmentTests {
    private func makeFixture(_ seed: UInt64) -> ScenarioFixture {
        var plan = ClusterSpec.separate(controllers: 1, brokers: 3)
        plan.settings = ["log.flush.offset.checkpoint.interval.ms=1000"]
        return ScenarioFixture(seed, plan, segmentBytes: 1_024)
    }

    private func isRepaired(in fixture: ScenarioFixture, within limit: Duration) -> Bool {
        for _ in 0..<limit.inMilliseconds / 250 {
            fixture.cluster.time.advance(.milliseconds(250))
            if fixture.cluster.checker.unrepairedCorruption(of: [fixture.topicPartition]) == nil {
                return true
            }
        }
        return false
    }

    /// The argument is the size to which the second segment is cut, or nil to delete the segment.
    @Test(arguments: [nil, 0, 300] as [Int?])
    func `a broker that lost a segment while it was down repairs the segment`(size: Int?) throws {
        let fixture = makeFixture(530 + UInt64(size ?? 1))
        let node = try fixture.leader()
        let paths = fixture.closedSegmentBatches(of: node, atLeast: 50).map(\.path)
        let path = try #require(paths.first { $0 != paths.first })
        node.losePower()
        fixture.cluster.checker.recordCorruption(of: fixture.topicPartition, on: node.id)
        if let size { node.disk.resize(path, to: size) } else { node.disk.remove(path) }
        #expect(!isRepaired(in: fixture, within: .milliseconds(250)))
        node.start()
        #expect(isRepaired(in: fixture, within: .seconds(15)))
        fixture.finish()
    }

    @Test func `a leader that lost its first segment does not make its followers delete records`()
        throws
    {
        let fixture = makeFixture(540)
        let path = try #require(
            fixture.closedSegmentBatches(of: try fixture.leader(), atLeast: 50).first
        ).path
        let (eligible, last, third) = try fixture.killAllReplicasLeaderLast()
        fixture.cluster.checker.recordCorruption(of: fixture.topicPartition, on: last.id)
        last.disk.remove(path)
        last.start()
        #expect(
            fixture.cluster.time.advance(atMost: .seconds(40)) {
                fixture.state(of: fixture.topicPartition)?.leader == last.id
            })
        for node in [eligible, third] { node.start() }
        #expect(
            fixture.cluster.time.advance(atMost: .seconds(30)) { last.disk.bytes(of: path) != nil })
        #expect(
            [eligible, third].allSatisfy { $0.disk.bytes(of: path) == last.disk.bytes(of: path) })
        fixture.finish()
    }
}

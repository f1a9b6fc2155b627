import ClientRuntime
import Metadata
import Model
import SimulatedIO
import TestSupport
import Testing

@testable import Simulation

@Suite("Group coordinator failover")
struct CoordinatorFailoverTests {
    /// A client that commits and fetches one offset of a group without joining it.
    private final class TestClient: @unchecked Sendable {
        // SAFETY: The whole simulation runs on a single thread.
        private let host: SimulatedClientHost
        private let topicPartition: TopicPartition
        private var consumer: LoopConsumer?
        private(set) var committed: [Offset] = []
        private(set) var found: [Offset?] = []
        private(set) var errors: [ClientError] = []

        init(_ host: SimulatedClientHost, _ topicPartition: TopicPartition) {
            self.host = host
            self.topicPartition = topicPartition
            host.run { [self] in
                var configuration = ConsumerConfiguration()
                configuration.group = GroupConfiguration(id: "g")
                consumer = host.makeConsumer(configuration)
            }
        }

        func commit(_ offset: Offset) {
            host.run { [self] in
                consumer?.commit([topicPartition: CommittedOffset(offset)], within: .seconds(20)) {
                    [self] in
                    if let error = $0 { errors.append(error) } else { committed.append(offset) }
                }
            }
        }

        func lookUp() {
            host.run { [self] in
                consumer?.committed([topicPartition], within: .seconds(20)) { [self] response in
                    switch response {
                    case .success(let offsets): found.append(offsets[topicPartition]?.offset)
                    case .failure(let error): errors.append(error)
                    }
                }
            }
        }

        func close() { host.run { [self] in consumer?.close() } }
    }

    @Test(arguments: 1...3)
    func `a new group coordinator serves loaded offsets only after they are fully replicated`(
        seed: UInt64
    ) throws {
        var plan = ClusterSpec.separate(controllers: 3, brokers: 3)
        plan.settings = ["offsets.topic.num.partitions=1"]
        let fixture = ScenarioFixture(240 + seed, plan)
        let cluster = fixture.cluster
        let writer = TestClient(cluster.makeClient(), fixture.topicPartition)
        writer.commit(5)
        #expect(cluster.time.advance(atMost: .seconds(10)) { writer.committed == [5] })
        let offsets = TopicPartition("__consumer_offsets", 0)
        let state = try #require(fixture.state(of: offsets))
        let former = try #require(state.leader)
        let others = state.replicas.filter { $0 != former }
        // The preferred replica becomes the next leader, wherever the broker's other leaderships go.
        fixture.workload.admin.assign(others + [former], to: offsets)
        #expect(cluster.time.advance(atMost: .seconds(1)) { fixture.workload.admin.isIdle })
        // The paused replica stays in the ISR, so it keeps the other two from advancing the high watermark.
        let silent = cluster[Int(others[1].rawValue)]
        silent.pause()
        writer.commit(9)
        cluster.time.advance(.milliseconds(300))
        #expect(writer.committed == [5])
        writer.close()
        cluster[Int(former.rawValue)].kill()
        let hasMoved = cluster.time.advance(atMost: .seconds(1)) {
            fixture.state(of: offsets)?.leader == others[0]
        }
        #expect(hasMoved)
        let reader = TestClient(cluster.makeClient(), fixture.topicPartition)
        reader.lookUp()
        // The new leader's log has the second offset commit, but that record could still be lost.
        cluster.time.advance(.seconds(4))
        #expect(reader.found.isEmpty)
        silent.resume()
        #expect(cluster.time.advance(atMost: .seconds(10)) { reader.found == [9] })
        #expect(reader.errors == [])
        reader.close()
        fixture.finish()
    }

    @Test(arguments: 1...4)
    func `a group coordinator that was replaced while paused does not return a stale offset`(
        seed: UInt64
    ) throws {
        var plan = ClusterSpec.separate(controllers: 3, brokers: 3)
        plan.settings = ["offsets.topic.num.partitions=1"]
        let fixture = ScenarioFixture(250 + seed, plan)
        let cluster = fixture.cluster
        let reader = TestClient(cluster.makeClient(), fixture.topicPartition)
        reader.commit(5)
        #expect(cluster.time.advance(atMost: .seconds(10)) { reader.committed == [5] })
        reader.lookUp()
        #expect(cluster.time.advance(atMost: .seconds(10)) { reader.found == [5] })
        let offsets = TopicPartition("__consumer_offsets", 0)
        let former = try #require(fixture.state(of: offsets)?.leader)
        let frozen = cluster[Int(former.rawValue)]
        frozen.pause()
        let hasMoved = cluster.time.advance(atMost: .seconds(5)) {
            fixture.state(of: offsets)?.leader != former
        }
        #expect(hasMoved)
        let writer = TestClient(cluster.makeClient(), fixture.topicPartition)
        writer.commit(9)
        #expect(cluster.time.advance(atMost: .seconds(10)) { writer.committed == [9] })
        reader.lookUp()
        cluster.time.advance(.milliseconds(50))
        // The request waits for a lease. By the time the broker has one, it is no longer the coordinator.
        frozen.resume()
        #expect(cluster.time.advance(atMost: .seconds(20)) { reader.found.count == 2 })
        #expect(reader.found == [5, 9])
        for caller in [reader, writer] { caller.close() }
        fixture.finish()
    }
}

internal import ClientRuntime
internal import InternalRecords
internal import InvariantChecking
internal import Metadata
internal import Model
internal import SimulatedIO

/// A cluster mirror between two simulated clusters. This type also checks that the destination cluster has the same
/// records as the source cluster.
struct SimulatedMirror {
    private static let name: Identifier = "dr"

    /// The mirrored topics in the source cluster. These topics must be configured to keep their records and tombstones.
    private let originals: [Workload]
    /// The destination cluster's copies of the topics in `originals`.
    let copies: [Workload]
    private let source: SimulatedCluster
    private let destination: SimulatedCluster
    private let admin: SimulatedAdmin

    init(of originals: [Workload], from source: SimulatedCluster, to destination: SimulatedCluster)
    {
        (self.originals, self.source, self.destination) = (originals, source, destination)
        admin = SimulatedAdmin(on: destination.makeClient(), timeline: destination.timeline)
        copies = originals.map { original in
            destination.checker.compare(mirroredTopic: original.topic, with: source.checker)
            return Workload(
                on: destination, topic: original.topic, partitionCount: original.partitionCount,
                settings: original.settings)
        }
    }

    private var topics: [MirroredTopic] {
        destination.checker.committedMetadata.clusterMirror(Self.name)?.topics ?? []
    }

    /// True if the mirror has copied a record.
    var hasCopied: Bool {
        copies.flatMap(\.partitions).contains { destination.checker.committedEnd(of: $0) > .zero }
    }

    private func command(_ action: ClusterMirrorAction) -> ClusterMirrorCommand {
        ClusterMirrorCommand(
            actionCode: action.rawValue, mirrorName: Self.name,
            topics: action == .create ? [] : originals.map(\.topic.text),
            failoverChoiceCode: FailoverChoice.exact.rawValue, isConfirmed: true)
    }

    /// Starts the mirror, and waits until the destination has the topics. Both clusters must be healthy.
    func start() {
        var creation = command(.create)
        let servers = source.brokers.map { "\($0.host):\(NodeLayout.brokerPort)" }
        creation.properties = [
            .init(name: "bootstrap.servers", value: servers.joined(separator: ",")),
            .init(name: "mirror.replication.factor", value: "\(min(3, destination.brokers.count))"),
        ]
        admin.execute(creation) { $0.code == 0 }
        guard wait(until: "the mirror exists", { admin.isIdle }) else { return }
        admin.execute(command(.start)) { $0.code == 0 }
        wait(until: "the mirror has its topics") { admin.isIdle && topics.count == copies.count }
    }

    /// Waits until the mirror has caught up, so that a failover would lose no records. Then fails over, and checks that
    /// both clusters serve the same records. The source cluster must be idle.
    func verify() {
        guard wait(until: "a cut has all records", { topics.allSatisfy(isCutComplete) }) else {
            return
        }
        admin.execute(command(.stop)) { $0.code == 0 }
        let hasStopped = wait(until: "the topics are writable") {
            admin.isIdle && topics.allSatisfy { $0.state.phase == .stopped }
        }
        guard hasStopped, destination.waitUntilHealthy() else { return }
        for (original, copy) in zip(originals, copies) { compare(original, with: copy) }
    }

    private func isCutComplete(_ topic: MirroredTopic) -> Bool {
        topic.state.hasCut
            && topic.state.partitions.enumerated().allSatisfy { index, cut in
                let partition = TopicPartition(topic.name, Int32(index))
                return Offset(cut.endOffset) >= source.checker.committedEnd(of: partition)
            }
    }

    private func compare(_ original: Workload, with copy: Workload) {
        let readers = [original, copy].map { $0.makeReader(isolation: .readCommitted) }
        for reader in readers { reader.start() }
        defer { for reader in readers { reader.close() } }
        let isRead = wait(until: "consumers have read \(original.topic) in both clusters") {
            zip(readers, [source, destination]).allSatisfy { $0.hasReachedCommittedEnd($1.checker) }
        }
        for partition in original.partitions where isRead {
            let views = readers.map { reader in
                Set(reader.currentRecords(of: partition).map { "\($1)@\($0.rawValue)" })
            }
            guard let record = views[0].symmetricDifference(views[1]).min() else { continue }
            let owner = views[0].contains(record) ? "source" : "destination"
            destination.checker.report(
                .mirrorsMatchTheirSources, "\(partition): only the \(owner) serves \(record)")
        }
    }

    @discardableResult
    private func wait(until expectation: String, _ condition: () -> Bool) -> Bool {
        let failures = { topics.map(\.state.failure).filter { !$0.isEmpty } }
        let hasEnded = destination.expect(
            .mirrorsMatchTheirSources, "timed out waiting until \(expectation)"
        ) { condition() || !failures().isEmpty }
        guard let failure = failures().first else { return hasEnded }
        destination.checker.report(.mirrorsMatchTheirSources, "a topic has failed: \(failure)")
        return false
    }
}

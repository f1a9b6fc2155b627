internal import ClientRuntime
internal import InvariantChecking
internal import Model
internal import Ports
internal import WireMessages

/// A client that polls a share group's coordinator for the start offset of each partition.
final class ShareStartOffsetProbe: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    static let interval = Duration.milliseconds(250)
    static let requestTimeout = Duration.seconds(3)

    private let host: SimulatedClientHost
    private let group: Identifier
    private let topic: Identifier
    private let partitions: [Int32]
    private let history: ShareGroupHistory
    private var admin: LoopAdmin?
    private var coordinator: BrokerID?
    private var isStopped = false

    init(
        on host: SimulatedClientHost, group: Identifier, _ workload: Workload,
        history: ShareGroupHistory
    ) {
        self.host = host
        self.group = group
        topic = workload.topic
        partitions = Array(0..<workload.partitionCount)
        self.history = history
    }

    func start() {
        host.run { [self] in
            admin = LoopAdmin(host.configuration, runtime: host.runtime)
            sendProbe()
        }
    }

    /// Ends the polling after the request in flight.
    func stop() { isStopped = true }

    private func scheduleNextProbe() {
        guard !isStopped else { return }
        let loop = host.runtime.loop
        loop.scheduleTimer(at: loop.now + Self.interval) { [weak self] in self?.sendProbe() }
    }

    private func sendProbe() {
        guard let coordinator else { return findCoordinator() }
        let topic = DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestTopic(
            topicName: self.topic, partitions: partitions)
        let one = DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestGroup(
            groupID: group, topics: [topic])
        let request = DescribeShareGroupOffsetsRequest(groups: [one])
        admin?.send(
            request, to: .node(coordinator), within: Self.requestTimeout
        ) { [weak self] result in
            guard let self else { return }
            if let group = result.value?.message.groups.first, group.errorCode == .none {
                recordStartOffsets(group)
            } else {
                self.coordinator = nil
            }
            scheduleNextProbe()
        }
    }

    private func recordStartOffsets(
        _ group: DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseGroup
    ) {
        for topic in group.topics {
            for part in topic.partitions where part.errorCode == .none {
                // No member has fetched from this partition yet.
                guard part.startOffset >= 0 else { continue }
                history.recordStartOffset(
                    Offset(part.startOffset),
                    of: TopicPartition(topic.topicName, part.partitionIndex))
            }
        }
    }

    private func findCoordinator() {
        admin?.findCoordinator(of: group, within: Self.requestTimeout) { [weak self] found in
            self?.coordinator = found.value?.id
            self?.scheduleNextProbe()
        }
    }
}

internal import Client
internal import Model
internal import Ports
internal import WireMessages

/// A client that polls a share group's coordinator for the start offset of each partition.
final class ShareProbe: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    static let interval = Duration.milliseconds(250)
    static let answerMax = Duration.seconds(3)

    private let host: SimulatedClientHost
    private let group: Identifier
    private let topic: Identifier
    private let partitions: [Int32]
    private let book: ShareBook
    private var driver: ClientDriver?
    private var coordinator: BrokerID?

    init(
        on host: SimulatedClientHost, group: Identifier, _ workload: Workload, book: ShareBook
    ) {
        self.host = host
        self.group = group
        topic = workload.topic
        partitions = Array(0..<workload.partitionCount)
        self.book = book
    }

    func start() {
        host.run { [self] in
            driver = ClientDriver(host.configuration, runtime: host.runtime)
            ask()
        }
    }

    private func later() {
        let loop = host.runtime.loop
        loop.arm(at: loop.now + Self.interval) { [weak self] in self?.ask() }
    }

    private func ask() {
        guard let coordinator else { return find() }
        var topic = DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestTopic()
        topic.topicName = self.topic
        topic.partitions = partitions
        var one = DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestGroup()
        one.groupID = group
        one.topics = [topic]
        var request = DescribeShareGroupOffsetsRequest()
        request.groups = [one]
        driver?.call(
            OutgoingRequest(request), to: .node(coordinator), within: Self.answerMax
        ) { [weak self] result in
            guard let self else { return }
            let answer: DescribeShareGroupOffsetsResponse? = SimulatedAdmin.answer(result)
            if let group = answer?.groups.first, group.errorCode == .none {
                heard(group)
            } else {
                self.coordinator = nil
            }
            later()
        }
    }

    private func heard(
        _ group: DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseGroup
    ) {
        for topic in group.topics {
            for part in topic.partitions where part.errorCode == .none {
                // No member has fetched from this partition yet.
                guard part.startOffset >= 0 else { continue }
                book.told(
                    Offset(part.startOffset),
                    of: TopicPartition(topic.topicName, part.partitionIndex))
            }
        }
    }

    private func find() {
        driver?.findCoordinator(of: group, within: Self.answerMax) { [weak self] found in
            self?.coordinator = found
            self?.later()
        }
    }
}

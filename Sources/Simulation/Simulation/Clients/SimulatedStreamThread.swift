internal import ClientRuntime
internal import InvariantChecking
internal import Model
internal import Ports
internal import WireMessages

/// A simulated Kafka Streams thread (KIP-1071). As a member of a streams group, it accepts assigned tasks and releases
/// revoked tasks immediately. The `GroupHistory` sees each task as a partition whose topic name is the subtopology id.
final class SimulatedStreamThread: SimulatedGroupMember, @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    static let requestTimeout = Duration.seconds(3)
    /// The backoff before a failed request is retried.
    static let retryBackoff = Duration.milliseconds(250)
    /// The number of subtopologies in the simulated Streams application, which repartitions its input and counts it.
    /// Each subtopology has one task per input partition.
    static let subtopologyCount = 2

    let number: Int
    let instanceID: Identifier? = nil
    private let host: SimulatedClientHost
    private let group: Identifier
    private let topic: Identifier
    private let history: GroupHistory
    private var admin: LoopAdmin?
    private var coordinator: BrokerID?
    private var epoch: Int32 = 0
    private var active: Set<TopicPartition> = []
    private var standby: Set<TopicPartition> = []
    /// True once the member is leaving. It then accepts no more assignments.
    private var isLeaving = false

    init(
        on host: SimulatedClientHost, number: Int, group: Identifier, topic: Identifier,
        history: GroupHistory
    ) {
        self.host = host
        self.number = number
        self.group = group
        self.topic = topic
        self.history = history
    }

    func start() {
        host.run { [self] in
            admin = LoopAdmin(host.configuration, runtime: host.runtime)
            sendHeartbeat()
        }
    }

    func leave() {
        host.run { [self] in
            isLeaving = true
            releaseAllTasks()
            // If the coordinator misses this request, it keeps the member until the session times out.
            let request = heartbeat(-1)
            guard let coordinator else { return end() }
            admin?.send(
                request, to: .node(coordinator), within: Self.requestTimeout
            ) { [self] _ in end() }
        }
    }

    func crash() { host.run { [self] in end() } }

    private func end() {
        admin?.close()
        admin = nil
        history.removeMember(number)
    }

    // MARK: Heartbeats

    private func scheduleHeartbeat(_ delay: Duration) {
        let loop = host.runtime.loop
        loop.scheduleTimer(at: loop.now + delay) { [weak self] in self?.sendHeartbeat() }
    }

    private func sendHeartbeat() {
        guard let admin, !isLeaving else { return }
        guard let coordinator else { return lookUpCoordinator() }
        admin.send(
            heartbeat(epoch), to: .node(coordinator), within: Self.requestTimeout
        ) { [weak self] result in
            guard let self, self.admin != nil, !isLeaving else { return }
            let response = result.value?.message
            switch response?.errorCode {
            case ErrorCode.none?: response.map(handleHeartbeatResponse)
            case .unknownMemberId?, .fencedMemberEpoch?:
                releaseAllTasks()
                epoch = 0
                scheduleHeartbeat(Self.retryBackoff)
            default:
                self.coordinator = nil
                scheduleHeartbeat(Self.retryBackoff)
            }
        }
    }

    private func handleHeartbeatResponse(_ response: StreamsGroupHeartbeatResponse) {
        epoch = response.memberEpoch
        if let tasks = response.activeTasks, let copies = response.standbyTasks {
            let (next, before) = (taskPartitions(tasks), active)
            (active, standby) = (next, taskPartitions(copies))
            history.released(before.subtracting(next).sorted(), by: number)
            history.assigned(next.subtracting(before).sorted(), to: number)
            history.assignedStandby(standby.sorted(), by: number)
        }
        scheduleHeartbeat(.milliseconds(Int64(response.heartbeatIntervalMs)))
    }

    private func releaseAllTasks() {
        history.released(active.sorted(), by: number)
        (active, standby) = ([], [])
    }

    private func taskPartitions(
        _ tasks: [StreamsGroupHeartbeatResponse.TaskIds]
    ) -> Set<TopicPartition> {
        Set(
            tasks.flatMap { part in
                part.partitions.map { TopicPartition(part.subtopologyID, $0) }
            })
    }

    private func heartbeat(_ epoch: Int32) -> StreamsGroupHeartbeatRequest {
        var request = StreamsGroupHeartbeatRequest()
        request.groupID = group
        request.memberID = "thread-\(number)"
        request.memberEpoch = epoch
        request.endpointInformationEpoch = -1
        // Send the owned tasks in every heartbeat, because any response may have been lost.
        request.activeTasks = ids(active)
        request.standbyTasks = ids(standby)
        request.warmupTasks = []
        guard epoch == 0 else { return request }
        request.rebalanceTimeoutMs = 10_000
        request.processID = "process-\(number)"
        request.clientTags = []
        request.topology = .init(
            epoch: 0,
            subtopologies: [
                .init(
                    subtopologyID: "0", sourceTopics: [topic],
                    repartitionSinkTopics: ["\(group)-repartition"]),
                .init(
                    subtopologyID: "1", stateChangelogTopics: [.init(name: "\(group)-changelog")],
                    repartitionSourceTopics: [.init(name: "\(group)-repartition")]),
            ])
        return request
    }

    private func ids(_ tasks: Set<TopicPartition>) -> [StreamsGroupHeartbeatRequest.TaskIds] {
        Dictionary(grouping: tasks, by: \.topic).sorted { $0.key < $1.key }.map { part in
            .init(subtopologyID: part.key, partitions: part.value.map(\.partition).sorted())
        }
    }

    private func lookUpCoordinator() {
        admin?.findCoordinator(of: group, within: Self.requestTimeout) { [weak self] found in
            self?.coordinator = found.value?.id
            self?.scheduleHeartbeat(found.value == nil ? Self.retryBackoff : .zero)
        }
    }
}

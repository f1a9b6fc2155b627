import InternalRecords
import Metadata
import Model

@testable import Groups

/// A simulated Kafka Streams thread that applies every assignment change immediately.
struct FakeStreamsThread {
    let id: Identifier
    var process: Identifier
    var instance: Identifier?
    var endpoint: StreamsEndpoint?
    var tags: [Identifier: Identifier] = [:]
    var epoch: Int32 = 0
    var owned = StreamsTasks()
    var endpointEpoch: Int32 = -1
    var error = ErrorCode.none
    var message: String?
    var reply = StreamsHeartbeatReply()

    init(_ id: Identifier, process: Identifier? = nil, instance: Identifier? = nil) {
        self.id = id
        self.process = process ?? "process of \(id)"
        self.instance = instance
    }

    /// The status codes of the last successful response.
    var statusKinds: [StreamsStatus.Kind] { reply.statuses.map(\.kind) }
}

extension StreamsGroupTopologyValue {
    typealias Part = Subtopology

    /// A topology with one stateless subtopology, `0`, which reads topic `t`.
    static let simple = StreamsGroupTopologyValue(subtopologies: [
        Part(subtopologyID: "0", sourceTopics: ["t"])
    ])

    /// A topology in which subtopology `0` reads `t` and writes `r`, and stateful subtopology `1` reads `r`.
    static let counting = StreamsGroupTopologyValue(subtopologies: [
        Part(subtopologyID: "0", sourceTopics: ["t"], repartitionSinkTopics: ["r"]),
        Part(
            subtopologyID: "1", stateChangelogTopics: [TopicInfo(name: "c")],
            repartitionSourceTopics: [TopicInfo(name: "r")]),
    ])
}

extension GroupCoordinatorFixture {
    /// Settings with no assignment interval or initial delay for streams groups.
    static var streamsSettingsWithoutDelay: GroupSettings {
        var settings = GroupSettings.withoutAssignmentDelay
        settings.streams.assignmentInterval = .zero
        settings.streams.initialDelay = .zero
        return settings
    }

    /// Sends one heartbeat and applies the response. A joining heartbeat carries all fields.
    func sendHeartbeat(
        _ thread: inout FakeStreamsThread, in group: Identifier = "a",
        running topology: StreamsGroupTopologyValue = .simple,
        change: (inout StreamsHeartbeat) -> Void = { _ in }
    ) {
        var request = StreamsHeartbeat(group)
        request.memberID = thread.id
        request.epoch = thread.epoch
        request.endpointEpoch = thread.endpointEpoch
        request.client = GroupClientInfo(id: "c", host: "/h")
        request.instanceID = thread.instance
        request.owned = thread.owned
        if thread.epoch == 0 {
            request.rebalanceTimeout = .seconds(60)
            request.topology = topology
            request.processID = thread.process
            request.endpoint = thread.endpoint
            request.tags = thread.tags
            request.owned = StreamsTasks()
        }
        change(&request)
        let submitted = request
        let ticket = submit { $0.heartbeat(submitted, $1, now: $2, time: $3) }
        switch replies[ticket] {
        case .error(let error, let message): (thread.error, thread.message) = (error, message)
        case .streams(let reply):
            thread.error = .none
            thread.reply = reply
            thread.epoch = reply.epoch
            thread.endpointEpoch = reply.endpointEpoch
            if let tasks = reply.tasks { thread.owned = tasks }
        default: break
        }
    }

    /// Sends heartbeats from all threads for enough rounds that the group converges.
    func converge(
        _ threads: inout [FakeStreamsThread], running topology: StreamsGroupTopologyValue = .simple
    ) {
        for _ in 0..<6 {
            for index in threads.indices { sendHeartbeat(&threads[index], running: topology) }
        }
    }

    /// Replaces the cluster's topics and notifies the shard.
    func change(_ topics: [(name: Identifier, partitions: Int32)]) throws {
        perform(
            shard.metadataChanged(
                try GroupCoordinatorFixture.image(topics), topics: topics.map(\.name), now: now,
                time: time))
    }
}

extension Set<TaskID> {
    /// The sorted task IDs in Kafka Streams' format, such as `0_1`.
    var texts: [String] { sorted().map { "\($0.subtopology)_\($0.partition)" } }
}

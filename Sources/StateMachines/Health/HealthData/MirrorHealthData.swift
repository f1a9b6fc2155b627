package import InternalRecords
package import Model
package import TextFormats

/// The state of a cluster mirror, as one broker of the destination cluster reports it (docs/design/health.md and
/// decision 0380).
///
/// Every broker reads the mirror's name and its coordinator from the metadata. Only the coordinator's report also
/// includes the mirror's progress.
package struct MirrorHealthData: Hashable, Sendable {
    /// The progress of one mirrored topic. An optional property is nil if its value is unknown, or if the topic has
    /// failed over.
    package struct Topic: Hashable, Sendable {
        package let name: Identifier
        package let phase: MirrorPhase
        package let partitionCount: Int32
        /// The reason why mirroring the topic has failed, or why its failover was incomplete.
        package var failure: String?
        /// The number of offsets by which the destination topic is behind the source topic.
        package var lag: Int64?
        /// The time since the destination last had all records of the source.
        package var lagTime: Duration?
        package var cutAge: Duration?
    }

    /// The state of a cluster mirror, as reported by the broker that coordinates the mirror.
    package struct Progress: Hashable, Sendable {
        package let bootstrapServers: String
        package var topics: [Topic] = []
        /// The reason why the mirror's coordinator cannot reach the source cluster.
        package var sourceFailure: String?
        /// The problems that affect the mirror as a whole. For the failure of a single topic, see `Topic.failure`.
        ///
        /// Such a problem can stop the copying of records or block a failover. It can also mean that a failover would
        /// discard the newly copied records.
        package var problems: [String] = []
        /// The topics whose contents have diverged between the two clusters after a failover. The former source cluster
        /// has newer records that the destination cluster lacks.
        package var divergedTopics: [Identifier] = []
        /// Warnings from the broker that coordinates the mirror. Each warning describes a condition in which the mirror
        /// keeps running, but with a weaker guarantee.
        package var warnings: [String] = []
    }

    package let name: Identifier
    package let coordinator: BrokerID
    package var progress: Progress?

    package init(name: Identifier, coordinator: BrokerID, progress: Progress? = nil) {
        (self.name, self.coordinator, self.progress) = (name, coordinator, progress)
    }

    /// The topics that have not completed a failover.
    package var activeTopics: [Topic] { progress?.topics.filter { $0.phase != .stopped } ?? [] }

    /// The sum of the topics' lags, or nil if the lag of any active topic is unknown.
    package var lag: Int64? { activeTopics.map(\.lag).total }

    /// The largest time lag among the active topics. A topic's time lag is the time since the destination cluster last
    /// had all records of the source topic.
    package var lagTime: Duration? { activeTopics.compactMap(\.lagTime).max() }

    /// The age of the mirror's cut. If the age differs between topics, the value is the greatest age.
    package var cutAge: Duration? { activeTopics.compactMap(\.cutAge).max() }
}

extension MirrorHealthData.Progress {
    /// Creates the health data from the description of a mirror. `martlet cluster-mirrors --describe` prints the same
    /// description.
    package init(_ mirror: ClusterMirrorResult.Mirror, sourceFailure: String?) {
        self.init(bootstrapServers: mirror.bootstrapServers)
        topics = mirror.topics.map { .init($0, isSourceReachable: sourceFailure == nil) }
        (self.sourceFailure, problems, warnings) = (sourceFailure, mirror.problems, mirror.warnings)
    }
}

extension MirrorHealthData.Topic {
    fileprivate init(_ topic: ClusterMirrorResult.Topic, isSourceReachable: Bool) {
        self.init(
            name: topic.name, phase: topic.phase,
            partitionCount: Int32(clamping: topic.partitions.count))
        failure = topic.failure.isEmpty ? nil : topic.failure
        guard phase != .stopped else { return }
        cutAge = topic.cutAgeMs < 0 ? nil : .milliseconds(topic.cutAgeMs)
        // The lag is unknown if the source cluster is unreachable, because the last known end offsets of the source
        // partitions may be outdated.
        lag = isSourceReachable ? topic.partitions.map(\.lag).total : nil
        // A negative `lagMs` means that the mirror is not copying the partition, so the lag must be estimated. The
        // estimate is `cutAge`.
        lagTime = topic.partitions.compactMap { partition -> Duration? in
            partition.lagMs < 0 ? cutAge : .milliseconds(partition.lagMs)
        }.max()
    }

    var partitions: [TopicPartition] { (0..<partitionCount).map { TopicPartition(name, $0) } }
}

extension [Int64?] {
    /// The sum of these counts, or nil if the array is empty or a count is unknown.
    fileprivate var total: Int64? {
        guard !isEmpty, !contains(nil) else { return nil }
        return compactMap(\.self).reduce(0) { sum, count in
            let (result, overflow) = sum.addingReportingOverflow(count)
            return overflow ? .max : result
        }
    }
}

extension ClusterHealthData {
    /// The health data of the brokers whose metadata is current. A broker has stale metadata if it is fenced or cannot
    /// reach the active controller.
    var nodesWithCurrentMetadata: [NodeHealthData] {
        observedNodes.filter { node in
            broker(node.id).map { !$0.isFenced && !$0.isIsolated } ?? false
        }
    }

    /// The cluster mirrors, sorted by name. Each mirror includes its progress if the mirror's coordinator has
    /// responded.
    ///
    /// Brokers also use this list for their metrics (`observingNode` is then set). In that case, the list contains only
    /// the mirrors that the broker itself coordinates, so that each mirror appears in the metrics of only one broker.
    package var mirrors: [MirrorHealthData] {
        let observed = nodesWithCurrentMetadata.flatMap(\.mirrors).filter {
            observingNode == nil || $0.coordinator == observingNode
        }
        return Dictionary(observed.map { ($0.name, $0) }) { $0.progress == nil ? $1 : $0 }
            .values.sorted { $0.name < $1.name }
    }
}

// MARK: - JSON

extension MirrorHealthData {
    /// Parses the state of a mirror from a node's health data. Returns nil if any part is malformed.
    init?(_ json: JSONValue) {
        guard let name = json["name"]?.string,
            let coordinator = json.integer("coordinator").flatMap({ Int32(exactly: $0) })
        else { return nil }
        self.init(name: Identifier(name), coordinator: BrokerID(coordinator))
        guard let servers = json["bootstrapServers"]?.string else { return }
        guard let topics = json.elements("topics", Topic.init(_:)),
            let problems = json.elements("problems", \.string),
            let diverged = json.elements("divergedTopics", \.string),
            let warnings = json.elements("warnings", \.string)
        else { return nil }
        progress = Progress(
            bootstrapServers: servers, topics: topics, sourceFailure: json["sourceFailure"]?.string,
            problems: problems, divergedTopics: diverged.map { Identifier($0) }, warnings: warnings)
    }

    /// The JSON form of the mirror's state. Nodes send this form, and `martlet status` and the web console show it.
    package var json: JSONValue {
        [
            "name": name, "coordinator": coordinator.rawValue,
            "bootstrapServers": progress?.bootstrapServers, "lag": lag,
            "lagMs": lagTime?.inMilliseconds, "cutAgeMs": cutAge?.inMilliseconds,
            "sourceFailure": progress?.sourceFailure, "problems": progress?.problems,
            "divergedTopics": progress?.divergedTopics, "warnings": progress?.warnings,
            "topics": progress?.topics.map(\.json),
        ]
    }
}

extension MirrorHealthData.Topic {
    /// The largest partition count that the parser accepts in a node's report about a topic. A health check may list
    /// every partition of the topic in its result, so the count must be limited.
    private static let partitionCountMax: Int64 = 1_000_000

    fileprivate init?(_ json: JSONValue) {
        guard let name = json["name"]?.string,
            let phase = MirrorPhase.allCases.first(where: { $0.name == json["state"]?.string }),
            let count = json.integer("partitionCount"), (0...Self.partitionCountMax).contains(count)
        else { return nil }
        self.init(
            name: Identifier(name), phase: phase, partitionCount: Int32(count),
            failure: json["failure"]?.string, lag: json.integer("lag").map { max($0, 0) },
            lagTime: json.duration("lagMs"), cutAge: json.duration("cutAgeMs"))
    }

    fileprivate var json: JSONValue {
        [
            "name": name, "state": phase.name, "partitionCount": partitionCount, "failure": failure,
            "lag": lag, "lagMs": lagTime?.inMilliseconds, "cutAgeMs": cutAge?.inMilliseconds,
        ]
    }
}

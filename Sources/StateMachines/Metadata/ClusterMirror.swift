public import InternalRecords
public import Model

/// A cluster mirror with its topics, decoded from the metadata image (decision 0380).
///
/// The state is stored in config records of the resource type `clusterMirror`. The mirror and each of its topics have
/// their own resource.
public struct ClusterMirror: Sendable {
    /// The config keys under which a mirror's state is stored. A serialized message is split over the keys `<key>.0`,
    /// `<key>.1` and so on.
    public enum Key {
        public static let revision = "revision"
        public static let definition = "definition"
        public static let followedConfigs = "followed.configs"
        public static let cutTime = "cut.time.ms"
        public static let hasExactOffsets = "cut.has.exact.offsets"
        public static let acls = "acls"
        public static let mirrorName = "mirror"
        public static let topicState = "state"
        public static let groupOffsets = "groups"
    }

    public let name: Identifier
    /// A number that increases with each change of the mirror or of its topics.
    public let revision: Int64
    public let definition: ClusterMirrorDefinition
    /// The time of the mirror's latest cut, or nil if the mirror has no cut. The time is taken when the computation of
    /// the cut begins.
    public let cutTime: Timestamp?
    /// True if the mirrored consumer group offsets are consistent with the mirrored transactions. This is the case if
    /// the mirror has read the group offsets directly from the source cluster's `__consumer_offsets` topic.
    public let hasExactOffsets: Bool
    /// The topics in the order of their names, including the topics that have failed over.
    public let topics: [MirroredTopic]

    /// Returns the time of the cut of the mirrored topic with this `state`.
    public func cutTime(of state: MirroredTopicState) -> Timestamp {
        state.isInCut ? cutTime ?? .none : Timestamp(state.cutTimeMs)
    }
}

/// A topic of this cluster that is mirrored from another cluster, or that was mirrored until its failover.
public struct MirroredTopic: Equatable, Sendable {
    public let id: TopicID
    public let name: Identifier
    public var state: MirroredTopicState

    public init(id: TopicID, name: Identifier, state: MirroredTopicState) {
        (self.id, self.name, self.state) = (id, name, state)
    }
}

extension ConfigResource {
    private static let mirrorPrefix = "mirror/"
    private static let mirroredTopicPrefix = "topic/"

    /// Creates the config resource under which the cluster metadata stores the definition of a cluster mirror.
    public init(clusterMirror name: Identifier) {
        self.init(.clusterMirror, Identifier(Self.mirrorPrefix + name.text))
    }

    /// Creates the config resource under which the cluster metadata stores the state of a mirrored topic.
    public init(mirroredTopic id: TopicID) {
        self.init(.clusterMirror, Identifier(Self.mirroredTopicPrefix + id.description))
    }

    /// The name of the cluster mirror that this resource stores, or nil for any other resource.
    public var clusterMirrorName: Identifier? {
        name(after: Self.mirrorPrefix).map { Identifier($0) }
    }

    /// The ID of the mirrored topic whose state this resource stores, or nil for any other resource.
    public var mirroredTopicID: TopicID? {
        name(after: Self.mirroredTopicPrefix).flatMap { UUID($0) }.map { TopicID($0) }
    }

    private func name(after prefix: String) -> String? {
        guard kind == .clusterMirror, name.text.hasPrefix(prefix) else { return nil }
        return String(name.text.dropFirst(prefix.count))
    }
}

extension MetadataRecord {
    /// A copy of this metadata record that a tool can print safely. If the record stores the definition of a cluster
    /// mirror, the record's value is hidden, because the definition contains the credentials for the source cluster.
    public var hidingMirrorCredentials: MetadataRecord {
        guard case .config(var record) = self, record.value != nil,
            record.resourceType == ConfigResourceKind.clusterMirror.rawValue,
            record.name.hasPrefix(ClusterMirror.Key.definition)
        else { return self }
        record.value = "[hidden]"
        return .config(record)
    }
}

extension MetadataImage {
    /// The config resources whose configs store the state of cluster mirrors and mirrored topics.
    public var clusterMirrorResources: [ConfigResource] {
        var resources: [ConfigResource] = []
        for (resource, _) in configs.entries(from: ConfigResource(.clusterMirror, "")) {
            guard resource.kind == .clusterMirror else { break }
            resources.append(resource)
        }
        return resources
    }

    /// The names of the cluster mirrors in ascending order.
    public var clusterMirrorNames: [Identifier] {
        clusterMirrorResources.compactMap(\.clusterMirrorName)
    }

    /// Returns the revision of a cluster mirror. Returns nil if the mirror does not exist.
    public func revision(ofMirror name: Identifier) -> Int64? {
        config(ClusterMirror.Key.revision, of: ConfigResource(clusterMirror: name))
            .flatMap { Int64($0) }
    }

    public func definition(ofMirror name: Identifier) -> ClusterMirrorDefinition? {
        message(ClusterMirror.Key.definition, of: ConfigResource(clusterMirror: name))
    }

    /// Returns the names of the topic configs whose values a mirror takes from its source.
    public func followedConfigs(ofMirror name: Identifier) -> [String] {
        let names = config(ClusterMirror.Key.followedConfigs, of: .init(clusterMirror: name))
        return names?.split(separator: ",").map { String($0) } ?? []
    }

    /// Returns the time of a cluster mirror's latest cut, or nil if the mirror has no cut.
    public func cutTime(ofMirror name: Identifier) -> Timestamp? {
        config(ClusterMirror.Key.cutTime, of: ConfigResource(clusterMirror: name))
            .flatMap { Int64($0) }.map { Timestamp($0) }
    }

    /// Decodes a cluster mirror and all its topics. Returns nil if the mirror does not exist.
    public func clusterMirror(_ name: Identifier) -> ClusterMirror? {
        guard let revision = revision(ofMirror: name), let definition = definition(ofMirror: name)
        else { return nil }
        let topics = clusterMirrorResources.filter {
            config(ClusterMirror.Key.mirrorName, of: $0) == name.text
        }.compactMap { $0.mirroredTopicID.flatMap(mirroredTopic) }
        let resource = ConfigResource(clusterMirror: name)
        return ClusterMirror(
            name: name, revision: revision, definition: definition,
            cutTime: cutTime(ofMirror: name),
            hasExactOffsets: config(ClusterMirror.Key.hasExactOffsets, of: resource) == "true",
            topics: topics.sorted { $0.name < $1.name })
    }

    /// Returns the mirror state of a topic, or nil if the topic has never been mirrored.
    public func mirroredTopic(_ id: TopicID) -> MirroredTopic? {
        guard let topic = topic(id),
            let state: MirroredTopicState = message(
                ClusterMirror.Key.topicState, of: ConfigResource(mirroredTopic: id))
        else { return nil }
        return MirroredTopic(id: id, name: topic.name, state: state)
    }

    /// Returns the topic configs with which a switch has made the topic read-only, or nil if the topic has no such
    /// configs. A switch sets these configs in the source cluster. The configs stay in effect after the switch.
    public func fence(ofTopic name: Identifier) -> SwitchFence? {
        SwitchFence { config($0, of: ConfigResource(.topic, name)) }
    }

    /// Returns the consumer group offsets that a failover of the mirrored topic would commit in this cluster.
    public func mirroredGroupOffsets(of id: TopicID) -> MirroredGroupOffsets {
        message(ClusterMirror.Key.groupOffsets, of: ConfigResource(mirroredTopic: id))
            ?? MirroredGroupOffsets()
    }

    /// Returns the IDs of the ACLs that a cluster mirror has created.
    public func mirroredAclIDs(ofMirror name: Identifier) -> [UUID] {
        let acls: MirroredAcls? = message(
            ClusterMirror.Key.acls, of: ConfigResource(clusterMirror: name))
        return acls?.aclIDs ?? []
    }

    /// Returns the broker that coordinates a cluster mirror, or nil if no broker is active.
    public func coordinator(ofMirror name: Identifier) -> BrokerID? {
        let brokers = allBrokers.filter { $0.isActive && $0.isMartlet }
        guard !brokers.isEmpty else { return nil }
        return brokers[Int(CoordinatorPartitioner.partition(of: name, among: brokers.count))].id
    }

    private func message<Message: ExtensionMessage>(_ key: String, of resource: ConfigResource)
        -> Message?
    {
        configs[resource].flatMap { Message(configValues: $0.parts(of: key)) }
    }
}

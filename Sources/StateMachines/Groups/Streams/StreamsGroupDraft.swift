internal import InternalRecords
internal import Metadata
internal import Model

typealias StreamsGroupDraft = GroupDraft<StreamsGroup>

/// Topology and epoch changes of a streams group.
extension StreamsGroupDraft {
    /// Stores the topology of the group's first member. Later members must send the same topology or one with an older
    /// epoch. Returns true if the group's topology changed.
    mutating func apply(_ topology: StreamsGroupTopologyValue?) throws(GroupRequestError) -> Bool {
        guard let topology else { return false }
        if let known = group.topology {
            guard known.epoch <= topology.epoch, !known.isSame(as: topology) else { return false }
            // An application may change its topology only after all of its members have stopped.
            guard group.members.isEmpty else {
                throw GroupRequestError(.invalidRequest, "Topology updates are not supported yet.")
            }
        }
        add(StreamsGroupRecordFactory.topologyRecord(group.id, topology))
        return true
    }

    /// Bumps the group epoch after a change of members, topology, topics or assignment configuration.
    mutating func bumpEpoch(
        _ plan: ConfiguredTopology, _ image: MetadataImage,
        _ assignmentConfig: StreamsAssignmentConfig
    ) {
        var next = group.atNextEpoch
        next.metadataHash = group.hash(of: image)
        next.validatedEpoch = plan.validatedEpoch
        next.assignmentConfig = assignmentConfig.stored
        add(StreamsGroupRecordFactory.groupEpochRecord(next))
    }

    /// Bumps the group epoch after a member was removed. The next heartbeat handles any other change.
    mutating func bumpEpochAfterRemoval() {
        add(StreamsGroupRecordFactory.groupEpochRecord(group.atNextEpoch))
    }
}

extension StreamsGroup {
    fileprivate var atNextEpoch: StreamsGroup {
        var next = self
        // Group epochs start at 2, because members that wait for the first target assignment use epoch 1.
        next.epoch = epoch == .max || epoch == 0 ? 2 : epoch + 1
        return next
    }
}

extension StreamsGroupTopologyValue {
    /// Compares two topologies, ignoring the order of their subtopologies.
    fileprivate func isSame(as other: Self) -> Bool {
        func sorted(_ parts: [Subtopology]) -> [Subtopology] {
            parts.sorted { $0.subtopologyID < $1.subtopologyID }
        }
        return epoch == other.epoch && sorted(subtopologies) == sorted(other.subtopologies)
    }
}

/// The task assignment configuration of a streams group: its own overrides, or else the broker defaults.
struct StreamsAssignmentConfig: Equatable {
    /// The number of standby replicas for each stateful task.
    let standbys: Int
    /// The client tag keys across which standby replicas are spread.
    let tags: [Identifier]
    /// The maximum number of warm-up tasks that the group has at a time.
    let warmups: Int
    /// The maximum lag, in offsets, at which a standby or warm-up task counts as caught up.
    let acceptableLag: Int64

    init(of group: Identifier, _ image: MetadataImage, _ settings: StreamsGroupSettings) {
        let resource = ConfigResource(.group, group)
        func override(_ name: String) -> Int? {
            image.canonicalConfig(name, of: resource).flatMap { Int($0) }
        }
        let ownStandbys = override("streams.num.standby.replicas")
        standbys = max(min(ownStandbys ?? settings.standbys, settings.standbysMax), 0)
        let ownWarmups = override("streams.num.warmup.replicas")
        warmups = min(ownWarmups ?? settings.warmups, settings.warmupsMax)
        acceptableLag =
            override("streams.acceptable.recovery.lag").map { Int64($0) } ?? settings.acceptableLag
        tags =
            image.canonicalConfig("streams.rack.aware.assignment.tags", of: resource)
            .map { $0.split(separator: ",").map { Identifier(String($0)) } } ?? settings.tags
    }

    /// The configuration as stored in the group metadata record, which lets the coordinator detect changes. The
    /// warm-up settings are omitted, because they do not change where a task belongs.
    var stored: [Identifier: Identifier] {
        var all: [Identifier: Identifier] = ["num.standby.replicas": "\(standbys)"]
        if !tags.isEmpty {
            all["rack.aware.assignment.tags"] = Identifier(tags.joined(separator: ","))
        }
        return all
    }
}

internal import InternalRecords
internal import Metadata
internal import Model

/// A streams group as it will be: records gather, and each is replayed on a copy, so that what is decided next sees it.
/// The group itself changes when the household has appended the records.
struct StreamsDraft {
    private(set) var group: StreamsGroup
    private(set) var records: [GroupRecord]

    /// - Parameter records: what must be written before the group's own records.
    init(_ group: StreamsGroup, after records: [GroupRecord] = []) {
        self.group = group
        self.records = records
    }

    mutating func add(_ record: StreamsGroupRecord) {
        records.append(.streams(record))
        group.replay(record)
    }

    /// The first member brings the topology of the group; the others must run the same, or an older one. Returns
    /// whether the group has another one now.
    mutating func take(_ topology: StreamsGroupTopologyValue?) throws(ConsumerFault) -> Bool {
        guard let topology else { return false }
        if let known = group.topology {
            guard known.epoch <= topology.epoch, !known.isSame(as: topology) else { return false }
            // An application that was stopped as a whole may come back changed.
            guard group.members.isEmpty else {
                throw ConsumerFault(.invalidRequest, "Topology updates are not supported yet.")
            }
        }
        add(StreamsRecords.topology(group.id, topology))
        return true
    }

    /// The group's members, topology or topics have changed, or by what its tasks are shared out: a new epoch.
    mutating func bump(_ plan: TopologyPlan, _ image: MetadataImage, _ choices: StreamsChoices) {
        var next = group
        // Members that wait for the first target are at epoch 1, and this one comes after.
        next.epoch = group.epoch == .max || group.epoch == 0 ? 2 : group.epoch + 1
        next.metadataHash = group.hash(of: image)
        next.validatedEpoch = plan.validatedEpoch
        next.choices = choices.stored
        add(StreamsRecords.group(next))
    }

    /// A target is made: what it changes is written.
    mutating func take(_ target: TargetShares<StreamsTasks>, _ turn: Turn) {
        for member in group.membersInOrder {
            let share = target.share(of: member.id, member.instanceID) ?? StreamsTasks()
            guard group.target[member.id] != share else { continue }
            add(StreamsRecords.target(group.id, of: member.id, share))
        }
        add(StreamsRecords.target(group.id, epoch: target.epoch, at: turn.time))
    }

    /// A static member has come back, under another id perhaps: it has what it had.
    mutating func handOver(_ old: StreamsMember, to id: Identifier) {
        let target = group.target[old.id] ?? StreamsTasks()
        if old.id != id {
            for record in StreamsRecords.removal(group.id, old.id) { add(record) }
        }
        let member = old.successor(id)
        add(StreamsRecords.member(group.id, member))
        add(StreamsRecords.target(group.id, of: id, target))
        add(StreamsRecords.current(group.id, member))
    }
}

extension StreamsMember {
    /// The same static member under another id.
    fileprivate func successor(_ id: Identifier) -> StreamsMember {
        var next = StreamsMember(id: id)
        next.instanceID = instanceID
        next.rackID = rackID
        next.client = client
        next.rebalance = rebalance
        next.topologyEpoch = topologyEpoch
        next.processID = processID
        next.endpoint = endpoint
        next.tags = tags
        next.assigned = assigned
        next.since = since
        return next
    }
}

extension StreamsGroupTopologyValue {
    /// The order of the parts does not matter.
    fileprivate func isSame(as other: Self) -> Bool {
        func sorted(_ parts: [Subtopology]) -> [Subtopology] {
            parts.sorted { $0.subtopologyID < $1.subtopologyID }
        }
        return epoch == other.epoch && sorted(subtopologies) == sorted(other.subtopologies)
    }
}

/// By what the tasks of a group are shared out: what it has set for itself, or else what the broker says.
struct StreamsChoices: Equatable {
    /// Copies of the state of each task.
    let standbys: Int
    /// Names of the clients' tags by which the copies are spread.
    let tags: [Identifier]

    init(of group: Identifier, _ image: MetadataImage, _ settings: StreamsGroupSettings) {
        let resource = ConfigResource(.group, group)
        let own = image.config("streams.num.standby.replicas", of: resource).flatMap { Int($0) }
        standbys = max(min(own ?? settings.standbys, settings.standbysMax), 0)
        tags =
            image.config("streams.rack.aware.assignment.tags", of: resource)
            .map { $0.split(separator: ",").map { Identifier(String($0)) } } ?? settings.tags
    }

    /// As a group stores them, so that it notices when they change.
    var stored: [Identifier: Identifier] {
        var all: [Identifier: Identifier] = ["num.standby.replicas": "\(standbys)"]
        if !tags.isEmpty {
            all["rack.aware.assignment.tags"] = Identifier(tags.joined(separator: ","))
        }
        return all
    }
}

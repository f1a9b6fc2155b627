internal import ClientRuntime
internal import Model
internal import Wire
internal import WireMessages

extension DeclaredTopic {
    var newTopic: NewTopic {
        NewTopic(
            name: name, partitionCount: partitions.map { Int32($0.value) },
            replicationFactor: replicas.map { Int16($0.value) },
            configs: configs.sorted { $0.key < $1.key }.map {
                ConfigSetting($0.key, $0.value.value)
            })
    }
}

extension ResourceChange.Edit<String> {
    var configChange: ConfigChange { new.map { .set(key, $0) } ?? .delete(key) }
}

extension Admin {
    /// Sends the `alterConfigs` changes among `changes`.
    func alterTopicConfigs(_ changes: [ResourceChange], validateOnly: Bool)
        async throws(ClientError)
    {
        var edited: [(topic: Identifier, changes: [ConfigChange])] = []
        for case .alterConfigs(let topic, let edits) in changes {
            edited.append((topic.name, edits.map(\.configChange)))
        }
        try await alterTopicConfigs(edited, validateOnly: validateOnly)
    }
}

extension ResourceChange {
    /// The maximum number of metadata records that one admin request may cause. A Kafka controller accepts 10,000.
    private static let batchRecordsMax = 1_000
    /// The partition count that is assumed for a new topic without an explicit count, when estimating the size of a
    /// request.
    private static let assumedPartitions = 10

    /// The estimated number of metadata records that the controller writes for this change, or nil if the change needs
    /// a request of its own. The tool uses the estimate to decide how many changes fit in one request.
    private var batchRecords: Int? {
        switch self {
        case .createTopic(let topic):
            1 + (topic.partitions?.value ?? Self.assumedPartitions) + topic.configs.count
        case .alterConfigs(_, let edits): edits.count
        case .createAcl, .deleteAcl: 1
        // Return 0 so that the size limit never splits these changes into several groups. The changes must be executed
        // together, because their partition reassignments share the brokers' replication throttle.
        case .removeThrottle, .changeReplicationFactor: 0
        case .addPartitions, .deleteTopic, .setPassword, .deleteCredentials, .alterQuotas: nil
        }
    }

    /// Splits the changes of a plan into batches. The changes of a batch have the same kind and are executed together.
    static func batches(of changes: [ResourceChange]) -> [[ResourceChange]] {
        var (batches, records) = ([[ResourceChange]](), 0)
        for change in changes {
            if let size = change.batchRecords, batches.last?.last?.phase == change.phase,
                records + size <= batchRecordsMax
            {
                batches[batches.count - 1].append(change)
                records += size
            } else {
                batches.append([change])
                records = change.batchRecords ?? 0
            }
        }
        return batches
    }

    var createdTopic: DeclaredTopic? {
        if case .createTopic(let topic) = self { topic } else { nil }
    }

    /// The ACL that the change creates or deletes.
    var acl: AclBinding? {
        if case .createAcl(let acl) = self { return acl }
        if case .deleteAcl(let acl) = self { return acl }
        return nil
    }
}

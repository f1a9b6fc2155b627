internal import Metadata
internal import Model
internal import Ports
internal import RemoteLogMetadata
internal import Replicas
internal import ServerCore

/// The partitions whose local retention is suspended, because tiered storage was disabled and then enabled again
/// (decision 0298). Confined to a shard's loop.
///
/// While tiered storage is disabled, the leader deletes all remote segments, including the segments whose records are
/// still local. The record that starts such a deletion can be committed after tiered storage is enabled again. A
/// replica therefore waits until no leader retries that append, and then appends a record of its own. When the replica
/// has read its own record, it has also read all earlier deletions.
final class DeletionBarriers {
    private enum State: Equatable {
        case waiting(until: Instant)
        case appending
    }

    /// Twice the time after which a broker gives up an append to the metadata topic.
    private static let delay = Duration.seconds(40)

    private let service: RemoteLogService
    private let context: ShardContext
    private var states: [PartitionKey: State] = [:]

    init(service: RemoteLogService, context: ShardContext) {
        (self.service, self.context) = (service, context)
    }

    /// Suspends local retention if the partition still has remote segments.
    func tieringEnabled(for key: PartitionKey) {
        states = states.filter { context.image.topic($0.key.topicID) != nil }
        guard service.metadata[key]?.segments.isEmpty == false else { return }
        states[key] = .waiting(until: context.loop.now + Self.delay)
    }

    /// Returns true if the replica may delete local segments. Otherwise starts the append if it is due.
    func allowsLocalRetention(of name: RemotePartitionName) -> Bool {
        guard let state = states[name.key] else { return true }
        guard case .waiting(let time) = state, time <= context.loop.now else { return false }
        states[name.key] = .appending
        service.metadata.append([.none], of: name, in: context) { [self] failure in
            // Tiered storage may have been disabled and enabled once more during the append.
            guard states[name.key] == .appending else { return }
            states[name.key] = failure == nil ? nil : state
        }
        return false
    }
}

package import Model
internal import Ports
package import Replicas
package import ServerCore

/// A group, transaction or share coordinator for one partition of an internal topic, valid for one leader epoch.
package protocol Coordinator: PartitionCoordinator, SendableMetatype {
    var context: ShardContext { get }
    /// Calls `body` once the log is loaded, or earlier if loading takes too long. `body` receives the coordinator's
    /// error, or nil if it serves requests.
    func whenLoaded(_ body: @escaping (ErrorCode?) -> Void)
    /// Loads the partition's log and then starts to serve requests.
    func load()
}

extension Coordinator {
    /// Ignores a transaction marker by default. Only the group coordinator has transactional state in its partition.
    package func transactionEnded(_ end: TransactionMarkerWrite, requiredOffset: Offset) {}

    /// Attaches the coordinator to `partition`. Loading starts in a later event loop iteration, because the current
    /// iteration may be applying many leader changes.
    func begin(at partition: Partition) {
        partition.coordinator = self
        let bound = LoopBound(self, on: context.loop)
        context.loop.post { bound.take().load() }
    }
}

/// Checks of the broker's leadership lease for coordinator responses that are served from memory. A paused or
/// network-partitioned broker may have been replaced as coordinator without knowing it. Writes need no check, because a
/// replaced coordinator cannot commit them.
extension Coordinator {
    /// True if this coordinator is active and the broker's lease is valid, so no other broker can have become the
    /// coordinator. The lease alone is not enough, because a replaced broker later obtains a new lease.
    var hasValidLease: Bool { rejection == nil && context.node.lease.isHeld(at: context.loop.now) }

    /// Calls `body` once `hasValidLease` is true, or with NOT_COORDINATOR if it does not become true.
    package func whenLeaseIsValid(_ body: @escaping (ErrorCode) -> Void) {
        context.whenLeased(unless: { [weak self] in self.map { $0.rejection != nil } ?? true }) {
            body($0 ? .none : .notCoordinator)
        }
    }
}

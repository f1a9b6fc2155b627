internal import Broker
internal import LogDirectories
internal import LogStorage
internal import Model

/// The invariant for truncations after a restart. A restarted replica cannot know which of its records were committed,
/// so it must durably set aside every record that it had at startup before it truncates that record.
final class SetAsideInvariants {
    private struct Replica: Hashable {
        let incarnation: InvariantChecker.Incarnation
        let key: PartitionKey
    }

    private let disks: NodeDiskRegistry
    private let violationLog: ViolationLog
    /// The end of the records that each replica had when it was first observed, and that it has not truncated since.
    private var startupEnds: [Replica: Offset] = [:]
    /// The first observed incarnation of each node. That incarnation has not restarted.
    private var firstIncarnations: [BrokerID: Int] = [:]

    init(_ disks: NodeDiskRegistry, _ violationLog: ViolationLog) {
        self.disks = disks
        self.violationLog = violationLog
    }

    func observe(_ status: LocalReplicaStatus, of incarnation: InvariantChecker.Incarnation) {
        let first = firstIncarnations[incarnation.node] ?? incarnation.number
        firstIncarnations[incarnation.node] = first
        guard incarnation.number != first else { return }
        let replica = Replica(incarnation: incarnation, key: status.key)
        let end = status.logEndOffset
        let startupEnd = startupEnds[replica] ?? end
        startupEnds[replica] = min(startupEnd, end)
        // An empty log may be a new replica that replaces a replica which was reassigned.
        guard end < startupEnd, end > status.logStartOffset else { return }
        let store = "\(status.directory)/\(SetAsideStore.directoryName)"
        let isKept = disks.durableNames(of: incarnation.node, in: store).contains { entry in
            let log = disks.log(
                of: incarnation.node, in: "\(store)/\(entry)/\(status.partition)", .durable)
            return log?.fingerprints(in: startupEnd - 1..<startupEnd).isEmpty == false
                || log?.endsInCorruptBytes == true
        }
        guard !isKept else { return }
        violationLog.report(
            .truncatedRecordsAreSetAside,
            "\(status.partition): node \(incarnation.node.rawValue) truncated the offsets from \(end.rawValue) "
                + "below \(startupEnd.rawValue) without setting them aside")
    }
}

/// The level of file descriptor pressure in the process, which determines how much load the node sheds
/// (docs/design/requests.md). The restrictions of lower levels also apply at higher levels.
public enum FileDescriptorPressure: Comparable, Sendable {
    case ample
    /// At least 81 % of the file descriptors are in use: logs release the descriptors that they do not need.
    case low
    /// At least 88 % of the file descriptors are in use: new client connections are rejected.
    case rejectingClients
    /// At least 91 % of the file descriptors are in use: connections from other nodes and from health probes are
    /// rejected too.
    case rejectingAllConnections
    /// At least 94 % of the file descriptors are in use: records are neither written nor read. The remaining
    /// descriptors are reserved for syncs, checkpoints and the metadata log.
    case exhausted

    @inlinable
    public init(inUse: Int, limit: Int) {
        self =
            switch inUse * 32 / max(limit, 1) {
            case ..<26: .ample
            case ..<28: .low
            case 28: .rejectingClients
            case 29: .rejectingAllConnections
            default: .exhausted
            }
    }
}

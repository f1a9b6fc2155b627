/// How near a process is to its limit of open descriptors, and what is given up by then (decision 0064). Each stage
/// includes those before it.
public enum DescriptorSupply: Comparable, Sendable {
    case ample
    /// From 81 % on: logs let go of what they can do without.
    case low
    /// From 88 % on: no client is let in.
    case noneForClients
    /// From 91 % on: nor is another node, or a probe.
    case noneForConnections
    /// From 94 % on: records are neither written nor read. The rest is for syncs, checkpoints and the metadata log.
    case spent

    @inlinable
    public init(inUse: Int, limit: Int) {
        self =
            switch inUse * 32 / max(limit, 1) {
            case ..<26: .ample
            case ..<28: .low
            case 28: .noneForClients
            case 29: .noneForConnections
            default: .spent
            }
    }
}

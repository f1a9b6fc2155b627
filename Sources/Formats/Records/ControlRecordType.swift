/// The type of a control record, stored as the second int16 of its key.
///
/// This is a struct rather than an enum, so that types added by newer versions can be read. Consumers skip unknown
/// types.
public struct ControlRecordType: Hashable, Sendable, RawRepresentable {
    public let rawValue: Int16

    public init(rawValue: Int16) { self.rawValue = rawValue }

    /// The marker of an aborted transaction (KIP-98).
    public static let abort = ControlRecordType(rawValue: 0)
    /// The marker of a committed transaction (KIP-98).
    public static let commit = ControlRecordType(rawValue: 1)
    /// The record with which a new leader of the metadata quorum starts its term (KIP-595).
    public static let leaderChange = ControlRecordType(rawValue: 2)
    /// First record of a metadata snapshot (KIP-630).
    public static let snapshotHeader = ControlRecordType(rawValue: 3)
    /// Last record of a metadata snapshot (KIP-630).
    public static let snapshotFooter = ControlRecordType(rawValue: 4)
    /// The `kraft.version` of the quorum (KIP-853).
    public static let kraftVersion = ControlRecordType(rawValue: 5)
    /// The voters of the quorum (KIP-853).
    public static let kraftVoters = ControlRecordType(rawValue: 6)
}

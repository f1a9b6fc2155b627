public import LogDirectories
public import LogIntegrity

/// A summary of the damage that was found and repaired while a partition log was opened. The summary is mainly used for
/// messages in the broker's diagnostic log.
public struct LogRecoveryReport: Hashable, Sendable {
    /// True if log recovery ran.
    public var wasRecovered = false
    /// The number of bytes that were truncated because they were not valid batches.
    public var truncatedBytes = 0
    /// A description of the first invalid data that log recovery found, or nil if it found none.
    public var firstCorruption: String?
    /// The set-aside entries that recovery created.
    public var setAside: [SetAsideEntry] = []
    /// The number of segments that were removed because they followed a truncation point or an offset gap.
    public var segmentsRemoved = 0
    /// A description of the damage in the log's manifest file, or nil if the file was intact. The damage can destroy
    /// the manifest's entries for some segments. Recovery then accepts these segments without comparing them with the
    /// manifest.
    public var manifestDamage: String?
    /// The kinds of decisions that the `RecoveryPlanner` has made for this log. An example is the decision to accept
    /// the existing segments although the log has no manifest file.
    public var branches: Set<RecoveryBranch> = []
    /// Corrupt or leftover files that were removed or rebuilt.
    public var repairedFiles: [String] = []

    public init() {}

    /// The names of the decisions that log recovery has made (`branches`), sorted and separated by commas.
    public var branchNames: String { branches.map(\.rawValue).sorted().joined(separator: ",") }
}

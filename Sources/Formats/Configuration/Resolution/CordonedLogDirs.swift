/// A value of `cordoned.log.dirs`, which names the log directories that receive no new replicas (KIP-1066).
public struct CordonedLogDirs: Equatable, Sendable {
    /// The name of the broker setting.
    public static let settingName = "cordoned.log.dirs"
    private static let wildcard = "*"

    private let entries: [String]

    /// Parses a comma-separated list of paths, or `*`. Nil and the empty text cordon no directory.
    public init(_ text: String? = nil) { entries = SettingKind.entries(text ?? "") }

    /// Returns true if the log directory at `path`, as spelled in `log.dirs`, is cordoned.
    public func contains(_ path: String) -> Bool {
        entries.contains(Self.wildcard) || entries.contains(path)
    }

    /// Returns true if `other` has every entry of this value. The wildcard counts as an ordinary entry.
    public func isSubset(of other: CordonedLogDirs) -> Bool {
        Set(entries).isSubset(of: other.entries)
    }

    /// Returns a description of the allowed values if this value is invalid for a broker with `logDirectories`.
    /// Returns nil if it is valid.
    public func violatedRule(logDirectories: [String]) -> String? {
        if entries.contains(Self.wildcard) {
            return entries.count == 1 ? nil : "either * alone or a list of entries of log.dirs"
        }
        guard let unknown = entries.first(where: { !logDirectories.contains($0) }) else {
            return nil
        }
        return "* or a list of entries of log.dirs, which does not include \(unknown)"
    }
}

extension BrokerSettings {
    /// The effective value of `cordoned.log.dirs`.
    public var cordonedLogDirs: CordonedLogDirs {
        CordonedLogDirs(text(CordonedLogDirs.settingName))
    }
}

internal import Configuration

/// The rules that decide whether a change of a topic's configs can discard records or weaken their durability.
enum ConfigRisks {
    private static let retentionKeys = ["retention.ms", "retention.bytes"]
    private static let compactionKeys = [
        "delete.retention.ms", "min.compaction.lag.ms", "max.compaction.lag.ms",
    ]
    /// The boolean topic configs that can cause the loss of records, each with its risky value and a description of the
    /// risk.
    private static let switches = [
        "deletion.protection.enable": ("false", "lets clients delete the topic and its records"),
        "flush.before.ack": ("false", "lets a power loss discard acknowledged records"),
        "remote.log.copy.disable": ("true", "leaves new records without a copy in tiered storage"),
        "remote.storage.enable": ("false", "discards the records in tiered storage"),
        "remote.log.delete.on.disable": ("true", "can discard the records in tiered storage"),
        "unclean.leader.election.enable": ("true", "lets an election discard committed records"),
    ]

    /// Returns a description of each way in which the config edits can lose records. The old value of each edit must be
    /// the topic's current effective value.
    ///
    /// If an edit removes a config, the broker's default applies. That default is not available here, so the method
    /// assumes that the default can discard records.
    static func risks(of edits: [ResourceChange.Edit<String>], effective: [String: String])
        -> [String]
    {
        let policyEdit = edits.first { $0.key == "cleanup.policy" }
        let oldPolicy = SettingKind.entries(effective["cleanup.policy"] ?? "")
        let policy = policyEdit.map { SettingKind.entries($0.new ?? "compact,delete") } ?? oldPolicy
        return edits.compactMap { edit in
            if edit.key == "cleanup.policy" {
                if policy.allSatisfy(oldPolicy.contains) { return nil }
                if edit.new == nil { return "the default cleanup.policy can discard records" }
                return policy.contains("compact") && !oldPolicy.contains("compact")
                    ? "compaction discards all records of a key but the latest"
                    : "the delete policy discards the records that exceed the retention"
            }
            if retentionKeys.contains(edit.key) && policy.contains("delete")
                || compactionKeys.contains(edit.key) && policy.contains("compact")
            {
                guard let new = edit.new else {
                    return "the default \(edit.key) can discard records"
                }
                return limit(new) < limit(edit.old) ? "a lower \(edit.key) discards records" : nil
            }
            if let risk = durabilityRisk(of: edit) { return risk }
            guard let (value, effect) = switches[edit.key], edit.old != value,
                edit.new ?? value == value
            else { return nil }
            return "\(edit.key)=\(value) \(effect)"
        }
    }

    /// Returns the risk of an edit to a numeric config that protects records against a failure or a mistake.
    private static func durabilityRisk(of edit: ResourceChange.Edit<String>) -> String? {
        switch edit.key {
        case "min.insync.replicas":
            guard let old = edit.old, limit(edit.new ?? "1") < limit(old) else { return nil }
            return "a lower min.insync.replicas acknowledges records with fewer copies"
        case "flush.messages", "flush.ms":
            guard limit(edit.new) > limit(edit.old) else { return nil }
            return "a higher \(edit.key) leaves more records unsynced at a power loss"
        case "file.delete.delay.ms":
            guard edit.new != nil else { return nil }
            return "a topic that sets file.delete.delay.ms cannot be undeleted"
        default: return nil
        }
    }

    /// Parses a limit. Returns `Int64.max`, which means no limit, for a negative or unknown value.
    private static func limit(_ text: String?) -> Int64 {
        text.flatMap { Int64($0) }.flatMap { $0 < 0 ? nil : $0 } ?? .max
    }
}

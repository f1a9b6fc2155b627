internal import Model

extension SettingValidator {
    /// A list that has entries, none of which is blank.
    static let nonEmptyList = Self(allowed: "not empty and without blank entries") {
        !$0.isEmpty && listOfNonEmpty.isSatisfied(by: $0)
    }

    static let singleEntry = Self(allowed: "with exactly one entry") {
        SettingKind.entries($0).count == 1 && nonEmptyList.isSatisfied(by: $0)
    }

    /// A broker's retention time. As in Kafka, every negative value means that there is no limit.
    static let retentionTime = Self(allowed: "more than 0, or -1 for no limit") { $0 != "0" }

    /// A list of throttled replicas of the form `partition:broker,…`, or `*` for all replicas (KIP-73).
    static let throttledReplicas = Self(allowed: "partition:broker,partition:broker,… or *") {
        text in
        // Kafka ignores blank entries.
        let entries = SettingKind.entries(text).filter { !$0.isEmpty }
        return entries == ["*"]
            || entries.allSatisfy { entry in
                let parts = entry.split(separator: ":", omittingEmptySubsequences: false)
                return parts.count == 2
                    && parts.allSatisfy { $0.first?.isNumber == true && Int32($0) != nil }
            }
    }

    /// A list of per-host connection limits of the form `host:count,…`, where a host is an IP address or a host name.
    static let connectionsByAddress = Self(
        allowed: "host:count,host:count,… with host names, or IP addresses without brackets"
    ) {
        connectionCounts($0) != nil
    }

    /// An offset reset strategy: `latest`, `earliest` or `by_duration:` with an ISO-8601 duration (KIP-1106).
    static let offsetReset = Self(allowed: "latest, earliest or by_duration:PnDTnHnMn.nS") { text in
        if text == "latest" || text == "earliest" { return true }
        guard text.hasPrefix("by_duration:") else { return false }
        let age = ISO8601Duration.parse(String(text.dropFirst("by_duration:".count)))
        return age.map { $0 >= .zero } ?? false
    }

    /// Parses per-host connection limits, or returns nil if `text` is malformed. A host is an IP address or a name.
    /// This method does not resolve names: the broker resolves them and passes the addresses to `ConnectionLimits`.
    static func connectionCounts(_ text: String) -> [String: Int]? {
        var counts: [String: Int] = [:]
        var entries = SettingKind.entries(text)
        // Kafka allows a trailing comma.
        if entries.count > 1, entries.last == "" { entries.removeLast() }
        for entry in entries {
            guard let mark = entry.lastIndex(of: ":"),
                let count = Int32(entry[entry.index(after: mark)...].trimmed)
            else { return nil }
            let host = entry[..<mark].trimmed
            guard !host.isEmpty,
                host.allSatisfy({
                    $0.isASCII && ($0.isLetter || $0.isNumber || "-%._:".contains($0))
                })
            else { return nil }
            counts[host] = max(Int(count), 0)
        }
        return counts
    }
}

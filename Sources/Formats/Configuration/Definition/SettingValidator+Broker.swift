internal import Model

extension SettingValidator {
    /// A list of throttled replicas of the form `partition:broker,…`, or `*` for all replicas (KIP-73).
    static let throttledReplicas = Self(allowed: "partition:broker,partition:broker,… or *") {
        text in
        if text == "*" || text == "none" { return true }
        return SettingKind.entries(text).allSatisfy { entry in
            let parts = entry.split(separator: ":", omittingEmptySubsequences: false)
            return parts.count == 2 && parts.allSatisfy { Int32($0).map { $0 >= 0 } ?? false }
        }
    }

    /// A list of per-host connection limits of the form `host:count,…`, where a host is an IP address or a host name.
    static let connectionsByAddress = Self(
        allowed: "host:count,host:count,… with host names or IP addresses"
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
        for entry in SettingKind.entries(text) {
            guard let mark = entry.lastIndex(of: ":"),
                let count = Int32(String(entry[entry.index(after: mark)...]).trimmed), count >= 0
            else { return nil }
            var address = String(entry[..<mark]).trimmed
            if address.hasPrefix("["), address.hasSuffix("]") {
                address = String(address.dropFirst().dropLast())
            }
            guard HostAndPort("[\(address)]:0") != nil else { return nil }
            counts[address] = Int(count)
        }
        return counts
    }
}

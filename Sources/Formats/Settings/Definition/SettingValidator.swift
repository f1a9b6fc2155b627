internal import Model

/// A constraint on a setting's value in addition to its type. Kafka's equivalent is `ConfigDef.Validator`.
public enum SettingValidator: Sendable {
    case any
    case atLeast(Int64)
    /// An integer in the range, or one optional special value outside it.
    case within(ClosedRange<Int64>, or: Int64? = nil)
    case fraction(ClosedRange<Double>)
    case oneOf([String])
    case oneOfAnyCase([String])
    /// A list whose entries are all among the given values. It may be empty only if `mayBeEmpty` is true.
    case listOf([String], mayBeEmpty: Bool = false)
    /// A list in which no entry is blank.
    case listOfNonEmpty
    case notBlank
    /// A list of throttled replicas of the form `partition:broker,…`, or `*` for all replicas (KIP-73).
    case throttledReplicas
    /// A list of per-host connection limits of the form `host:count,…`, where a host is an IP address or a host name.
    case connectionsByAddress
    /// An offset reset strategy: `latest`, `earliest` or `by_duration:` with an ISO-8601 duration (KIP-1106).
    case offsetReset

    /// A description of the allowed values, or nil if every value of the type is allowed.
    public var allowed: String? {
        switch self {
        case .any: nil
        case .atLeast(let least): "at least \(least)"
        case .within(let range, let exception):
            "from \(range.lowerBound) to \(range.upperBound)"
                + (exception.map { " or \($0)" } ?? "")
        case .fraction(let range): "from \(range.lowerBound) to \(range.upperBound)"
        case .oneOf(let values), .oneOfAnyCase(let values):
            "one of \(values.joined(separator: ", "))"
        case .listOf(let values, let mayBeEmpty):
            "containing only \(values.joined(separator: ", "))"
                + (mayBeEmpty ? ", or empty" : ", not empty")
        case .listOfNonEmpty: "without blank entries"
        case .notBlank: "not blank"
        case .throttledReplicas: "partition:broker,partition:broker,… or *"
        case .connectionsByAddress: "host:count,host:count,… with host names or IP addresses"
        case .offsetReset: "latest, earliest or by_duration:PnDTnHnMn.nS"
        }
    }

    /// Whether the canonical value `text` passes this validator.
    func isSatisfied(by text: String) -> Bool {
        switch self {
        case .any: true
        case .atLeast(let least): Int64(text).map { $0 >= least } ?? false
        case .within(let range, let exception):
            Int64(text).map { range.contains($0) || $0 == exception } ?? false
        case .fraction(let range): Double(text).map { range.contains($0) } ?? false
        case .oneOf(let values): values.contains(text)
        case .oneOfAnyCase(let values):
            values.contains { $0.lowercased() == text.lowercased() }
        case .listOf(let values, let mayBeEmpty):
            text.isEmpty ? mayBeEmpty : SettingKind.entries(text).allSatisfy(values.contains)
        case .listOfNonEmpty: SettingKind.entries(text).allSatisfy { !$0.isEmpty }
        case .notBlank: !text.trimmed.isEmpty
        case .throttledReplicas: Self.areThrottledReplicas(text)
        case .connectionsByAddress: Self.connectionCounts(text) != nil
        case .offsetReset: Self.isOffsetReset(text)
        }
    }

    private static func areThrottledReplicas(_ text: String) -> Bool {
        if text == "*" || text == "none" { return true }
        return SettingKind.entries(text).allSatisfy { entry in
            let parts = entry.split(separator: ":", omittingEmptySubsequences: false)
            return parts.count == 2 && parts.allSatisfy { Int32($0).map { $0 >= 0 } ?? false }
        }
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

    private static func isOffsetReset(_ text: String) -> Bool {
        if text == "latest" || text == "earliest" { return true }
        guard text.hasPrefix("by_duration:") else { return false }
        return ISO8601Duration.parse(String(text.dropFirst("by_duration:".count))).map {
            $0 >= .zero
        }
            ?? false
    }
}

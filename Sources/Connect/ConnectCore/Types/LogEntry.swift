public import Bytes

/// The key and value of a record in an internal topic. A nil value is a tombstone.
public struct LogEntry: Hashable, Sendable {
    public let key: SharedBytes
    public let value: SharedBytes?

    public init(key: SharedBytes, value: SharedBytes?) { (self.key, self.value) = (key, value) }

    /// The key as text. The result is nil if the key is not valid UTF-8, or if the key has so many combining marks that
    /// Unicode normalization would stall the worker.
    var keyText: String? {
        var budget = UnicodeNormalizationBudget()
        return key.utf8.flatMap { budget.charge($0) ? $0 : nil }
    }
}

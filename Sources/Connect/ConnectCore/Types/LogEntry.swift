public import Bytes

/// The key and value of a record in an internal topic. A nil value is a tombstone.
public struct LogEntry: Hashable, Sendable {
    public let key: SharedBytes
    public let value: SharedBytes?

    public init(key: SharedBytes, value: SharedBytes?) { (self.key, self.value) = (key, value) }

    /// The key as text, or nil if the key is not valid UTF-8. The value is also nil if Unicode normalization of the key
    /// would be so slow that it would stall the worker at every start.
    var keyText: String? {
        var budget = UnicodeNormalizationBudget()
        return key.utf8.flatMap { budget.charge($0) ? $0 : nil }
    }
}

/// An invalid or unsupported setting of remote storage.
public struct RemoteStorageSettingsError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The full name of the setting.
    public let key: String
    /// The problem and its remedy, as complete sentences that contain no secrets.
    public let reason: String
    private let isMissing: Bool

    init(key: String, isMissing: Bool = false, _ reason: String) {
        self.isMissing = isMissing
        self.key = key
        self.reason = reason
    }

    public var description: String {
        "The setting \(key) is \(isMissing ? "missing" : "invalid"). \(reason)"
    }
}

/// A reader of the settings that Kafka passes to a remote storage plug-in. The reader tracks which settings were never
/// read, so that the broker can warn about them.
///
/// Names are relative to `prefix`. As in Kafka, values are trimmed. An empty value counts as absent.
struct PluginSettingsReader {
    /// The prefix of the plug-in's settings, which is `rsm.config.` by default.
    private(set) var prefix = "rsm.config."
    private let properties: [String: String]
    private var readNames: Set<String> = []

    init(_ properties: [String: String]) {
        self.properties = properties
        prefix = brokerSetting("remote.log.storage.manager.impl.prefix") ?? prefix
    }

    /// The names of the plug-in's settings that have a value and were not read, in ascending order.
    var unreadNames: [String] {
        properties.keys.filter { $0.hasPrefix(prefix) && brokerSetting($0) != nil }
            .map { String($0.dropFirst(prefix.count)) }.filter { !readNames.contains($0) }.sorted()
    }

    /// Returns the value of a setting whose name is not relative to `prefix`.
    func brokerSetting(_ key: String) -> String? {
        properties[key].flatMap { Self.trimmed($0[...]) }
    }

    func error(_ name: String, _ reason: String) -> RemoteStorageSettingsError {
        RemoteStorageSettingsError(key: prefix + name, reason)
    }

    mutating func text(_ name: String) -> String? {
        readNames.insert(name)
        return brokerSetting(prefix + name)
    }

    mutating func required(_ name: String) throws(RemoteStorageSettingsError) -> String {
        guard let value = text(name) else { throw error(name, "A value is required.") }
        return value
    }

    mutating func list(_ name: String) -> [String] {
        (text(name) ?? "").split(separator: ",").compactMap(Self.trimmed)
    }

    /// Returns the value of a boolean setting whose default is false.
    mutating func flag(_ name: String) throws(RemoteStorageSettingsError) -> Bool {
        let value = text(name) ?? "false"
        guard let flag = Bool(value.lowercased()) else {
            throw error(name, "The value \(value) is neither true nor false.")
        }
        return flag
    }

    mutating func integer(_ name: String, in valid: ClosedRange<Int>)
        throws(RemoteStorageSettingsError) -> Int?
    {
        guard let value = text(name) else { return nil }
        guard let number = Int(value), valid.contains(number) else {
            throw error(
                name,
                "The value \(value) is not a number from \(valid.lowerBound) to \(valid.upperBound)."
            )
        }
        return number
    }

    private static func trimmed(_ text: Substring) -> String? {
        guard let last = text.lastIndex(where: { !$0.isWhitespace }) else { return nil }
        return String(text[...last].drop(while: \.isWhitespace))
    }
}

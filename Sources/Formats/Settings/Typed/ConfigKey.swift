/// The documentation of one setting, as the REST API reports it. It corresponds to Kafka's `ConfigDef.ConfigKey`.
public struct ConfigEntry: Sendable {
    /// The type of a setting. The raw value is Kafka's name.
    public enum Kind: String, Sendable {
        case boolean = "BOOLEAN"
        case string = "STRING"
        case short = "SHORT"
        case int = "INT"
        case long = "LONG"
        case double = "DOUBLE"
        case list = "LIST"
        case className = "CLASS"
        case password = "PASSWORD"
    }

    public enum Importance: String, Sendable {
        case high = "HIGH"
        case medium = "MEDIUM"
        case low = "LOW"
    }

    public var name: String
    public var kind: Kind
    /// The text of the default value, or nil if there is none.
    public var defaultText: String?
    public var isRequired: Bool
    public var documentation: String
    public var importance = Importance.medium
    /// The heading under which user interfaces show the setting.
    public var group: String?
    /// The valid values of a setting with a fixed set of choices.
    public var recommendedValues: [String] = []
    /// Whether messages and logs must hide the value. This is true for passwords and for URLs that may contain one.
    public var isSecret: Bool
}

/// The reason why a setting's value is invalid, as a sentence such as "The value must be positive."
public struct InvalidValue: Error, Hashable, Sendable {
    public var reason: String

    public init(_ reason: String) { self.reason = reason }
}

/// A setting of any value type, as an element of a `ConfigDefinition`.
public protocol AnyConfigKey: Sendable {
    var entry: ConfigEntry { get }
    /// Returns the reason why `text` is invalid, or nil if it is valid. A nil `text` means that the setting is absent.
    func check(_ text: String?) -> InvalidValue?
}

/// A setting with its documentation and its parser. `Config` returns its value as `Parsed`.
///
/// ```swift
/// static let batchSize = ConfigKey.int("batch.size", default: 3000, in: 1...100_000, "The records per request.")
/// static let user = ConfigKey.string("connection.user", "The user name.").optional()
/// ```
///
/// A setting without a default is required, unless it is made `optional()`.
public struct ConfigKey<Parsed>: AnyConfigKey {
    public private(set) var entry: ConfigEntry
    /// Parses the configured text, which is nil if the setting is absent.
    let read: @Sendable (String?) throws(InvalidValue) -> Parsed

    public var name: String { entry.name }

    /// Creates a setting of any type. `parse` receives the text or the default, without surrounding white space.
    public init(
        _ name: String, kind: ConfigEntry.Kind, defaultText: String?, _ documentation: String,
        parse: @escaping @Sendable (String) throws(InvalidValue) -> Parsed
    ) {
        entry = ConfigEntry(
            name: name, kind: kind, defaultText: defaultText, isRequired: defaultText == nil,
            documentation: documentation, isSecret: kind == .password)
        read = { text throws(InvalidValue) in
            guard let text = text ?? defaultText else {
                throw InvalidValue("The setting has no default value.")
            }
            return try parse(text.trimmedAsInJava)
        }
    }

    private init(
        entry: ConfigEntry, read: @escaping @Sendable (String?) throws(InvalidValue) -> Parsed
    ) {
        self.entry = entry
        self.read = read
    }

    public func check(_ text: String?) -> InvalidValue? {
        do { _ = try read(text) } catch { return error }
        return nil
    }

    /// Returns a setting whose value is nil if it is absent and has no default.
    public func optional() -> ConfigKey<Parsed?> {
        var relaxed = entry
        relaxed.isRequired = false
        return ConfigKey<Parsed?>(entry: relaxed) { [read, entry] text throws(InvalidValue) in
            text == nil && entry.defaultText == nil ? nil : try read(text)
        }
    }

    /// Returns a setting that converts or checks the value further. Validation reports the errors of `convert`.
    public func map<Converted>(
        _ convert: @escaping @Sendable (Parsed) throws(InvalidValue) -> Converted
    ) -> ConfigKey<Converted> {
        ConfigKey<Converted>(entry: entry) { [read] text throws(InvalidValue) in
            try convert(read(text))
        }
    }

    /// Returns a setting that is invalid for `reason` unless its value satisfies `condition`.
    public func require(_ reason: String, _ condition: @escaping @Sendable (Parsed) -> Bool) -> Self
    {
        map { value throws(InvalidValue) in
            guard condition(value) else { throw InvalidValue(reason) }
            return value
        }
    }

    public func importance(_ importance: ConfigEntry.Importance) -> Self {
        with { $0.importance = importance }
    }

    public func group(_ group: String) -> Self { with { $0.group = group } }

    /// Returns a setting whose value messages and logs hide.
    public func secret() -> Self { with { $0.isSecret = true } }

    func with(_ change: (inout ConfigEntry) -> Void) -> Self {
        var copy = self
        change(&copy.entry)
        return copy
    }
}

/// A secret that string interpolation and reflection do not reveal.
public struct Password: Hashable, Sendable, CustomStringConvertible, CustomReflectable {
    /// The text that replaces a secret.
    public static let mask = "[hidden]"

    public let value: String

    public init(_ value: String) { self.value = value }

    public var description: String { Self.mask }
    public var customMirror: Mirror { Mirror(self, children: []) }
}

extension StringProtocol {
    /// The text without leading and trailing spaces and control characters, like Java's `trim`.
    package var trimmedAsInJava: String {
        var bytes = Array(utf8.drop { $0 <= 0x20 })
        while let last = bytes.last, last <= 0x20 { bytes.removeLast() }
        return String(decoding: bytes, as: UTF8.self)
    }
}

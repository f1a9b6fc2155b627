package import Bytes
package import TextFormats

extension JSONValue {
    /// Creates an object of strings, sorted by name.
    package init(settings: JobSettings) {
        self.init(entries: settings.sorted(by: <))
    }

    /// Returns a string, or `null` for nil.
    package static func nullable(_ text: String?) -> JSONValue {
        text.map(JSONValue.string) ?? .null
    }

    package var bytes: SharedBytes { SharedBytes(utf8: text()) }

    /// The non-null members of an object as text, or nil if any member is an array or an object.
    package var settings: JobSettings? {
        guard let members else { return nil }
        var settings = JobSettings()
        for member in members {
            switch member.value {
            case .null: settings[member.name] = nil
            case .string(let text): settings[member.name] = text
            case .bool, .number: settings[member.name] = member.value.text()
            case .array, .object: return nil
            }
        }
        return settings
    }
}

extension String {
    /// Returns the text after `prefix`, or nil if the text does not start with the bytes of `prefix`.
    package func removing(prefix: String) -> Substring? {
        utf8.starts(with: prefix.utf8) ? Substring(utf8.dropFirst(prefix.utf8.count)) : nil
    }
}

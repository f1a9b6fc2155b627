public import Model

/// The validation rules for topic names.
public enum TopicNameValidator {
    /// The maximum length of a topic name in characters. The name, a partition number and a suffix must fit in a
    /// directory name.
    public static let lengthMax = 249

    /// Returns the reason why the topic name is invalid, or nil if it is valid.
    public static func validationError(in name: Identifier) -> String? {
        if name.isEmpty { return "Topic name is invalid: the empty string is not allowed" }
        if name == "." || name == ".." { return "Topic name is invalid: '\(name)' is not allowed" }
        if name.utf8.count > lengthMax {
            return
                "Topic name is invalid: the length of '\(name.text.prefix(64))…' is longer than the "
                + "max allowed length \(lengthMax)"
        }
        guard name.utf8.allSatisfy(isLegal) else {
            return "Topic name is invalid: '\(name)' contains one or more characters other than "
                + "ASCII alphanumerics, '.', '_' and '-'"
        }
        return nil
    }

    private static func isLegal(_ character: UInt8) -> Bool {
        switch character {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"):
            true
        case UInt8(ascii: "."), UInt8(ascii: "_"), UInt8(ascii: "-"): true
        default: false
        }
    }
}

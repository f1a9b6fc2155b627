/// The way in which the names of schemas and fields are made valid for Avro.
package enum NameAdjustment: String, CaseIterable, Sendable {
    case unchanged = "none"
    case avro
    case avroUnicode = "avro_unicode"

    /// Replaces the characters that Avro forbids in a name. A schema's name may also contain dots.
    package func adjust(_ name: String, allowsDots: Bool) -> String {
        guard self != .unchanged else { return name }
        var result = ""
        var isAtStart = true
        for unit in name.utf16 {
            let character = Character(Unicode.Scalar(unit) ?? " ")
            let isDigit = character.isASCII && character.isNumber
            let isKept =
                (character.isASCII && character.isLetter) || (isDigit && !isAtStart)
                || (character == "." && allowsDots) || (character == "_" && self == .avro)
            if isKept {
                result.append(character)
            } else if self == .avro {
                result += isDigit ? "_\(character)" : "_"
            } else {
                result += "_u" + String(Int(unit) + 0x10000, radix: 16).dropFirst()
            }
            isAtStart = character == "." && allowsDots
        }
        return result
    }
}

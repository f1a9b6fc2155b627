package import ConnectAPI

/// A rule that hashes, masks or truncates the values of a column.
package enum Redaction {
    case hash(ColumnHash)
    case mask(length: Int)
    case truncate(length: Int)

    /// True if the redacted result depends on the column's value, as with hashing and truncation but not masking.
    package var dependsOnValue: Bool { if case .mask = self { false } else { true } }

    package func apply(to value: Value) throws -> Value {
        switch (self, value) {
        case (.hash(let hash), .string(let text)): .string(try hash.hash(text))
        case (.mask(let length), _): .string(String(repeating: "*", count: length))
        case (.truncate(let length), .string(let text)):
            .string(String(text.unicodeScalars.prefix(length)))
        case (.truncate(let length), .bytes(let bytes)): .bytes(Array(bytes.prefix(length)))
        case (.truncate, _), (.hash, _): value
        }
    }
}

internal import Model
internal import TextFormats

/// One client property, with the parsers for the types of its value.
package struct ClientProperty {
    package let key: String
    package let value: String

    /// The maximum length in bytes of a string in a request that has no flexible version.
    private static let identifierBytesMax = Int(Int16.max)

    package init(key: String, value: String) {
        self.key = key
        self.value = value
    }

    /// Returns the error for a value that does not meet `requirement`.
    package func invalid(_ requirement: String) -> ClientSetupError {
        ClientSetupError("\(key)=\(value): \(requirement)")
    }

    package func flag() throws(ClientSetupError) -> Bool {
        switch value.lowercased() {
        case "true": return true
        case "false": return false
        default: throw invalid("must be true or false")
        }
    }

    package func number(in range: ClosedRange<Int> = 0...Int(Int32.max)) throws(ClientSetupError)
        -> Int
    {
        guard let number = Int(value), range.contains(number) else {
            throw invalid("must be a number from \(range.lowerBound) to \(range.upperBound)")
        }
        return number
    }

    /// Parses a timeout of any length. The result is limited to 35 years, so that arithmetic on it cannot overflow.
    package func timeout() throws(ClientSetupError) -> Duration {
        guard let number = Int64(value), number >= 0 else {
            throw invalid("must be a number of milliseconds")
        }
        return .milliseconds(min(number, 1 << 40))
    }

    func identifier() throws(ClientSetupError) -> Identifier {
        guard value.utf8.count <= Self.identifierBytesMax else {
            throw ClientSetupError("\(key): must have at most \(Self.identifierBytesMax) bytes")
        }
        return Identifier(value)
    }

    func nonEmptyIdentifier() throws(ClientSetupError) -> Identifier {
        guard !value.isEmpty else { throw invalid("must not be empty") }
        return try identifier()
    }
}

extension Properties {
    var clientProperties: [ClientProperty] {
        keys.compactMap { key in self[key].map { ClientProperty(key: key, value: $0) } }
    }
}

internal import TextFormats

/// A canonical encoding of a JSON value, for equality tests. The encoding ignores the order of object members and the
/// notation of numbers, and compares strings byte by byte.
struct JSONEqualityKey: Hashable, Sendable {
    private(set) var bytes: [UInt8] = []

    init(_ value: JSONValue) { appendEncoding(value) }

    private mutating func appendEncoding(_ value: JSONValue) {
        switch value {
        case .null, .bool: bytes += value.text().utf8
        case .number(let number):
            let exact = ExactNumber(number)
            bytes += Array("#\(exact.sign),\(exact.exponent),".utf8) + exact.digits
        case .string(let text):
            bytes += "'\(text.utf8.count),".utf8
            bytes += text.utf8
        case .array(let elements):
            bytes += "[\(elements.count),".utf8
            for element in elements { appendEncoding(element) }
        case .object(let members):
            bytes += "{\(members.count),".utf8
            for member in members.sortedByName {
                appendEncoding(.string(member.name))
                appendEncoding(member.value)
            }
        }
    }
}

extension [JSONValue.Member] {
    var sortedByName: Self { sorted { $0.name.utf16.lexicographicallyPrecedes($1.name.utf16) } }
}

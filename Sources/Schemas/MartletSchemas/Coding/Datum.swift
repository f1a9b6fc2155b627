/// The intermediate form of a value between a `Codable` type and a schema format. Unlike JSON, a `Datum` can hold bytes
/// and non-finite numbers.
enum Datum {
    case null
    case bool(Bool)
    case integer(Int128)
    case double(Double)
    case string(String)
    case bytes([UInt8])
    case array([Datum])
    case object([String: Datum])
    /// A value that decodes as `text` into a `String`, and as `other` into any other Swift type.
    indirect case either(text: String, other: Datum)
    /// A value of a union with several branches, and the names that a Swift enum may use for its branch.
    indirect case branch(names: [String], Datum)

    /// The maximum nesting depth of an encoded value. The limit also stops the encoding of a reference cycle.
    static let depthMax = 100

    /// The bytes of a `bytes` datum or of an array of integers from 0 to 255, or nil for any other datum. Foundation's
    /// `Data` encodes itself as such an array.
    var bytes: [UInt8]? {
        if case .bytes(let bytes) = self { return bytes }
        guard case .array(let elements) = self else { return nil }
        let bytes = elements.compactMap { $0.integer(as: UInt8.self) }
        return bytes.count == elements.count ? bytes : nil
    }

    var double: Double? {
        switch self {
        case .double(let number): number
        case .integer(let number): Double(number)
        case .either(let text, _): Double(text)
        case .null, .bool, .string, .bytes, .array, .object, .branch: nil
        }
    }

    func integer<Integer: FixedWidthInteger>(as type: Integer.Type) -> Integer? {
        if case .either(_, let other) = self { return other.integer(as: type) }
        guard case .integer(let number) = self else { return nil }
        return Integer(exactly: number)
    }
}

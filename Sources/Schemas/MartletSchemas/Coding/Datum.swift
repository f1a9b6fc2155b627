internal import Serialization

#if canImport(FoundationEssentials)
internal import FoundationEssentials
#else
internal import Foundation
#endif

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
    /// A date to encode. The schema determines its representation, as it does for `decimal` and `uuid`.
    case date(Date)
    case decimal(Decimal)
    case uuid(UUID)
    /// A value that decodes as `text` into a `String` or a `Decimal`, and as `other` into any other Swift type.
    indirect case either(text: String, other: Datum)
    /// A value that decodes as a date into a `Date`, and as `other` into any other Swift type.
    indirect case dated(Date, other: Datum)
    /// A value of a union with several branches, and the names that a Swift enum may use for its branch.
    indirect case branch(names: [String], Datum)

    /// The maximum nesting depth of an encoded value. The limit also stops the encoding of a reference cycle.
    static let depthMax = 100

    /// The bytes of a `bytes` datum or of an array of integers from 0 to 255, or the 16 bytes of a UUID. The value
    /// is nil for any other datum.
    var bytes: [UInt8]? {
        if case .uuid(let uuid) = self { return uuid.bytes }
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
        case .null, .bool, .string, .bytes, .array, .object, .date, .decimal, .uuid, .dated,
            .branch:
            nil
        }
    }

    /// The text that represents the datum in a string field, or nil if the datum has no such text.
    var text: String? {
        switch self {
        case .string(let text), .either(let text, _): text
        case .date(let date): date.rfc3339
        case .decimal(let number): number.isNaN ? nil : number.description
        case .uuid(let uuid): uuid.uuidString.lowercased()
        case .null, .bool, .integer, .double, .bytes, .array, .object, .dated, .branch: nil
        }
    }

    func integer<Integer: FixedWidthInteger>(as type: Integer.Type) -> Integer? {
        if case .either(_, let other) = self { return other.integer(as: type) }
        guard case .integer(let number) = self else { return nil }
        return Integer(exactly: number)
    }
}

extension UUID {
    /// The 16 bytes in the order of the UUID's text (RFC 9562, section 4).
    fileprivate var bytes: [UInt8] {
        let (a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p) = uuid
        return [a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p]
    }

    /// Returns nil unless there are 16 bytes.
    init?(bytes b: [UInt8]) {
        guard b.count == 16 else { return nil }
        self.init(
            uuid: (
                b[0], b[1], b[2], b[3], b[4], b[5], b[6], b[7], b[8], b[9], b[10], b[11], b[12],
                b[13], b[14], b[15]
            ))
    }
}

extension Date {
    private static let secondsPerDay = 86_400.0

    /// Creates the date at midnight UTC of a day.
    init(daysSince1970 days: Int64) {
        self.init(timeIntervalSince1970: Double(days) * Self.secondsPerDay)
    }

    /// The number of the UTC day that contains this date, or nil if the number is out of range.
    var daysSince1970: Int32? {
        Int32(exactly: (timeIntervalSince1970 / Self.secondsPerDay).rounded(.down))
    }
}

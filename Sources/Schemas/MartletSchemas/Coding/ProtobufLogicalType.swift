internal import SchemaFormats
internal import Serialization
internal import TextFormats

#if canImport(FoundationEssentials)
internal import FoundationEssentials
#else
internal import Foundation
#endif

/// A published Protobuf message that represents a `Date` or a `Decimal`. The raw value is the message's full name.
enum ProtobufLogicalType: String {
    /// The fields are `seconds` and `nanos`.
    case timestamp = "google.protobuf.Timestamp"
    /// The fields are `year`, `month` and `day`.
    case date = "google.type.Date"
    /// The only field is the number as text.
    case googleDecimal = "google.type.Decimal"
    /// The fields are the unscaled big-endian `value`, `precision` and `scale`.
    case confluentDecimal = "confluent.type.Decimal"

    /// Returns the fields that represent a date or a decimal, or nil if this message cannot represent the datum.
    func fields(for datum: Datum) -> ProtobufValue.Fields? {
        switch (self, datum) {
        case (.timestamp, .date(let date)):
            return date.secondsAndMicroseconds.map {
                [1: .int($0.seconds), 2: .int($0.microseconds * 1_000)]
            }
        case (.date, .date(let date)):
            guard let days = date.daysSince1970 else { return nil }
            let civil = CivilDate(daysSince1970: Int64(days))
            return [1: .int(civil.year), 2: .int(civil.month), 3: .int(civil.day)]
        case (.googleDecimal, .decimal): return datum.text.map { [1: .string($0)] }
        case (.confluentDecimal, .decimal):
            guard let text = datum.text else { return nil }
            let scale = text.drop { $0 != "." }.dropFirst().count
            let precision = max(text.filter(\.isNumber).drop { $0 == "0" }.count, 1)
            return DecimalText.unscaled(text, precision: precision, scale: scale, size: nil).map {
                [1: .bytes($0), 2: .uint(UInt64(precision)), 3: .int(Int64(scale))]
            }
        default: return nil
        }
    }

    /// Returns a datum that decodes both as the date or decimal in `fields`, and as the plain `message`. The result is
    /// only `message` if the fields are not a valid date or decimal.
    func makeDatum(_ fields: ProtobufValue.Fields, message: Datum) -> Datum {
        func integer(_ number: Int32) -> Int64 {
            if case .int(let value) = fields[number] { value } else { 0 }
        }
        switch self {
        case .timestamp:
            guard (0..<1_000_000_000).contains(integer(2)) else { return message }
            let seconds = Double(integer(1)) + Double(integer(2)) / 1e9
            return .dated(Date(timeIntervalSince1970: seconds), other: message)
        case .date:
            // A date with a zero year, month or day is only partially specified.
            guard (1...9_999).contains(integer(1)), (1...12).contains(integer(2)),
                (1...31).contains(integer(3))
            else { return message }
            let civil = CivilDate(year: integer(1), month: integer(2), day: integer(3))
            guard CivilDate(daysSince1970: civil.daysSince1970) == civil else { return message }
            return .dated(Date(daysSince1970: civil.daysSince1970), other: message)
        case .googleDecimal:
            // The specification defines the empty string as zero.
            guard case .string(let text) = fields[1], !text.isEmpty else {
                return .either(text: "0", other: message)
            }
            return .either(text: text, other: message)
        case .confluentDecimal:
            let bytes: [UInt8] = if case .bytes(let bytes) = fields[1] { bytes } else { [] }
            let scale = integer(3)
            guard let text = DecimalText.text(unscaled: bytes, scale: Int(max(scale, 0))) else {
                return message
            }
            return .either(text: scale < 0 ? "\(text)e\(scale.magnitude)" : text, other: message)
        }
    }
}

internal import Model
internal import TextFormats

/// A message of the google.protobuf package that has a JSON form of its own.
enum WellKnownType {
    case any, timestamp, duration, fieldMask, value
    /// A wrapper type, `Struct` or `ListValue`, which is represented in JSON by the value of its only field.
    case transparent(ProtobufField)

    /// The range from 0001-01-01T00:00:00Z to 9999-12-31T23:59:59Z, in seconds since the Unix epoch.
    private static let timestampSeconds: ClosedRange<Int64> = -62_135_596_800...253_402_300_799
    private static let durationSeconds: ClosedRange<Int64> = -315_576_000_000...315_576_000_000
    private static let transparentNames: Set<String> = [
        "Struct", "ListValue", "BoolValue", "BytesValue", "DoubleValue", "FloatValue", "Int32Value",
        "Int64Value",
        "StringValue", "UInt32Value", "UInt64Value",
    ]

    init?(_ message: ProtobufMessage) {
        guard message.fullName.hasPrefix("google.protobuf."), let first = message.fields.first
        else { return nil }
        switch String(message.fullName.dropFirst("google.protobuf.".count)) {
        case "Any": self = .any
        case "Timestamp": self = .timestamp
        case "Duration": self = .duration
        case "FieldMask": self = .fieldMask
        case "Value": self = .value
        case let name where Self.transparentNames.contains(name): self = .transparent(first)
        default: return nil
        }
    }

    /// Returns a `Timestamp` in the format of RFC 3339.
    static func timestampText(_ fields: ProtobufValue.Fields) throws(PayloadError) -> String {
        let (seconds, nanos) = (integerOrZero(fields[1]), integerOrZero(fields[2]))
        guard timestampSeconds.contains(seconds), (0...999_999_999).contains(nanos) else {
            throw PayloadError("A Protobuf Timestamp is outside the years 1 to 9999.")
        }
        return "\(Timestamp(seconds * 1_000).iso8601.prefix(19))\(formatFraction(nanos))Z"
    }

    static func parseTimestamp(_ text: String) -> ProtobufValue.Fields? {
        let isUTC = text.hasSuffix("Z")
        let zone = isUTC ? "+00:00" : text.suffix(6)
        guard let stamp = parseNumbers(text.prefix(19), layout: "0000-00-00T00:00:00"),
            let offset = parseNumbers(zone.dropFirst(), layout: "00:00"),
            zone.first == "+" || zone.first == "-",
            let nanos = parseNanoseconds(text.dropFirst(19).dropLast(isUTC ? 1 : 6)),
            (1...12).contains(stamp[1]),
            stamp[3] < 24, stamp[4] < 60, stamp[5] < 60
        else { return nil }
        let date = CivilDate(year: stamp[0], month: stamp[1], day: stamp[2])
        let local = date.daysSince1970 * 86_400 + stamp[3] * 3_600 + stamp[4] * 60 + stamp[5]
        let seconds = local - (zone.first == "+" ? 60 : -60) * (offset[0] * 60 + offset[1])
        guard CivilDate(daysSince1970: date.daysSince1970) == date,
            timestampSeconds.contains(seconds)
        else { return nil }
        return [1: .int(seconds), 2: .int(nanos)]
    }

    /// Returns a `Duration` as seconds, such as `1.500s`.
    static func durationText(_ fields: ProtobufValue.Fields) throws(PayloadError) -> String {
        let (seconds, nanos) = (integerOrZero(fields[1]), integerOrZero(fields[2]))
        guard durationSeconds.contains(seconds), nanos.magnitude < 1_000_000_000,
            seconds.signum() * nanos >= 0
        else {
            throw PayloadError(
                "A Protobuf Duration is out of range, or its seconds and nanos have different signs."
            )
        }
        return "\(seconds < 0 || nanos < 0 ? "-" : "")\(abs(seconds))\(formatFraction(abs(nanos)))s"
    }

    static func parseDuration(_ text: String) -> ProtobufValue.Fields? {
        let sign: Int64 = text.hasPrefix("-") ? -1 : 1
        let number = text.dropFirst(sign < 0 ? 1 : 0).dropLast()
        let whole = number.prefix { $0 != "." }
        guard text.hasSuffix("s"), let seconds = Int64(whole),
            (0...durationSeconds.upperBound).contains(seconds),
            let nanos = parseNanoseconds(number[whole.endIndex...])
        else { return nil }
        return [1: .int(sign * seconds), 2: .int(sign * nanos)]
    }

    private static func integerOrZero(_ value: ProtobufValue?) -> Int64 {
        if case .int(let number) = value { number } else { 0 }
    }

    /// Formats nanoseconds as a fraction with 0, 3, 6 or 9 decimal places.
    private static func formatFraction(_ nanos: Int64) -> String {
        var digits = String(String(1_000_000_000 + nanos).dropFirst())
        while digits.hasSuffix("000") { digits.removeLast(3) }
        return digits.isEmpty ? "" : "." + digits
    }

    /// Parses a fraction of a second into nanoseconds. The text must be empty, or a point and up to 9 digits.
    private static func parseNanoseconds(_ fraction: Substring) -> Int64? {
        guard !fraction.isEmpty else { return 0 }
        guard fraction.first == ".", (2...10).contains(fraction.count) else { return nil }
        return parseNumbers((fraction.dropFirst() + "00000000").prefix(9), layout: "000000000")?
            .first
    }

    /// Returns the numbers in `text`, or nil if the text does not match `layout`, in which each zero stands for a
    /// digit.
    private static func parseNumbers(_ text: Substring, layout: String) -> [Int64]? {
        let matches = text.elementsEqual(layout) {
            $1 == "0" ? $0.isASCII && $0.isNumber : $0 == $1
        }
        return matches ? text.split { !$0.isNumber }.compactMap { Int64($0) } : nil
    }
}

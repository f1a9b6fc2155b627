internal import ConnectAPI
internal import ConnectDatabase

/// The representation of dates and times in events, which `time.precision.mode` selects.
enum TemporalFormat {
    case milliseconds, microseconds, nanoseconds
    /// Dates and times use Kafka Connect's logical types `Date`, `Time` and `Timestamp`.
    case connect
    /// Dates and times are strings in ISO 8601 format.
    case text

    /// The values by which the JDBC driver represents infinite timestamps. Debezium treats them as microseconds.
    private static let infinity: (positive: Int64, negative: Int64) = (
        9_223_372_036_825_200_000, -9_223_372_036_832_400_000
    )

    /// The prefix of the schema's name, as in `MicroTimestamp`.
    var prefix: String {
        switch self {
        case .milliseconds, .connect: ""
        case .microseconds: "Micro"
        case .nanoseconds: "Nano"
        case .text: "Iso"
        }
    }

    func decodeDate(_ text: ArraySlice<UInt8>) -> Value? {
        let date = SQLDateTime(timestamp: text)
        guard self != .text else {
            var bytes: [UInt8] = []
            date?.appendDate(to: &bytes)
            return .string(date == nil ? text.string : bytes[...].string + "Z")
        }
        guard
            let days = date.map({ Int32(clamping: $0.days) })
                ?? Self.valueForInfinity(text, .max, .min)
        else { return nil }
        return self == .connect ? .date(days) : .int32(days)
    }

    func decodeTime(_ text: ArraySlice<UInt8>) -> Value? {
        guard let time = SQLDateTime(time: text), let microseconds = time.epochMicroseconds else {
            return nil
        }
        switch self {
        case .milliseconds: return .int32(Int32(clamping: microseconds / 1_000))
        case .connect: return .time(Int32(clamping: microseconds / 1_000))
        case .microseconds: return .int64(microseconds)
        case .nanoseconds: return .int64(microseconds * 1_000)
        case .text:
            var bytes: [UInt8] = []
            time.appendTime(to: &bytes)
            return .string(bytes[...].string + "Z")
        }
    }

    func decodeTimestamp(_ text: ArraySlice<UInt8>) -> Value? {
        guard self != .text else { return Self.isoTimestamp(text, digits: nil) }
        let parsed = SQLDateTime(timestamp: text)
        if parsed == nil, self == .nanoseconds {
            return Self.valueForInfinity(text, .int64(.max), .int64(.min))
        }
        guard
            let time = parsed
                ?? Self.valueForInfinity(text, Self.infinity.positive, Self.infinity.negative).map({
                    SQLDateTime(microseconds: $0)
                })
        else { return nil }
        return switch self {
        case .milliseconds, .text: .int64(time.epochMilliseconds)
        case .connect: .timestamp(time.epochMilliseconds)
        case .microseconds: time.epochMicroseconds.map { .int64($0) }
        case .nanoseconds:
            time.epochMicroseconds.flatMap { Int64(exactly: Int128($0) * 1_000) }.map { .int64($0) }
        }
    }

    /// Returns a timestamp as text in UTC, with `digits` fractional digits or with as few as possible.
    static func isoTimestamp(_ text: ArraySlice<UInt8>, digits: Int?) -> Value? {
        guard let time = SQLDateTime(timestamp: text) else {
            return valueForInfinity(text, .string("infinity"), .string("-infinity"))
        }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(32)
        time.appendDate(to: &bytes)
        bytes.append(UInt8(ascii: "T"))
        time.appendTime(to: &bytes, digits: digits)
        bytes.append(UInt8(ascii: "Z"))
        return .string(String(decoding: bytes, as: UTF8.self))
    }

    private static func valueForInfinity<Result>(
        _ text: ArraySlice<UInt8>, _ positive: Result, _ negative: Result
    ) -> Result? {
        text.elementsEqual("infinity".utf8)
            ? positive : text.elementsEqual("-infinity".utf8) ? negative : nil
    }
}

/// An `interval`, parsed from text such as `1 year -2 mons +3 days 04:05:06.7`.
struct Interval {
    private var years: Int64 = 0
    private var months: Int64 = 0
    private var days: Int64 = 0
    private var hours: Int64 = 0
    private var minutes: Int64 = 0
    /// The interval's seconds, including their fraction, in microseconds.
    private var fraction: Int64 = 0

    init?(_ text: ArraySlice<UInt8>) {
        var scanner = TextScanner(text)
        while !scanner.isAtEnd {
            let sign: Int64 = scanner.skip("-") ? -1 : 1
            _ = scanner.skip("+")
            guard let number = scanner.number(digitsMax: 12) else { return nil }
            if scanner.skip(":") {
                guard let minute = scanner.number(digitsMax: 2), scanner.skip(":"),
                    let second = scanner.number(digitsMax: 2)
                else { return nil }
                (hours, minutes) = (sign * number, sign * minute)
                fraction = sign * (second * 1_000_000 + scanner.fraction())
                continue
            }
            _ = scanner.skip(" ")
            switch scanner.take(while: { $0 != UInt8(ascii: " ") }).first {
            case UInt8(ascii: "y"): years = sign * number
            case UInt8(ascii: "m"): months = sign * number
            case UInt8(ascii: "d"): days = sign * number
            default: return nil
            }
            _ = scanner.skip(" ")
        }
    }

    /// The interval's length, where a month has 365.25 / 12 days. The result is clamped to the range of `Int64`.
    var microseconds: Int64 {
        let seconds =
            Int128(years * 12 + months) * 2_629_800
            + Int128(days * 86_400 + hours * 3_600 + minutes * 60)
        return Int64(clamping: seconds * 1_000_000 + Int128(fraction))
    }

    var isoText: String {
        var seconds = BigDecimal(unscaled: fraction, scale: 6).plainText
        while seconds.last == "0" { seconds.removeLast() }
        if seconds.last == "." { seconds.removeLast() }
        return "P\(years)Y\(months)M\(days)DT\(hours)H\(minutes)M\(seconds)S"
    }
}

package import ConnectAPI
package import ConnectDatabase

/// The representation of dates and times in events, which `time.precision.mode` selects.
package enum TemporalFormat {
    case milliseconds, microseconds, nanoseconds
    /// Dates and times use Kafka Connect's logical types `Date`, `Time` and `Timestamp`.
    case connect
    /// Dates and times are strings in ISO 8601 format.
    case text

    /// - Parameter digits: The number of fractional digits of the column's seconds.
    package init(_ mode: TimePrecisionMode, digits: Int, isTimeOfDay: Bool) {
        self =
            switch mode {
            case .adaptive: digits <= 3 ? .milliseconds : .microseconds
            case .adaptiveTimeMicroseconds:
                digits <= 3 && !isTimeOfDay ? .milliseconds : .microseconds
            case .connect: .connect
            case .isostring: .text
            case .microseconds: .microseconds
            case .nanoseconds: .nanoseconds
            }
    }

    /// The prefix of the schema's name, as in `MicroTimestamp`.
    private var prefix: String {
        switch self {
        case .milliseconds, .connect: ""
        case .microseconds: "Micro"
        case .nanoseconds: "Nano"
        case .text: "Iso"
        }
    }

    package var dateSchema: Schema {
        if self == .connect { return .date }
        return self == .text
            ? .debeziumSchema(.string, "time.IsoDate") : .debeziumSchema(.int32, "time.Date")
    }

    package var timeSchema: Schema {
        let kind: Schema.Kind = self == .text ? .string : self == .milliseconds ? .int32 : .int64
        return self == .connect ? .time : .debeziumSchema(kind, "time.\(prefix)Time")
    }

    package var timestampSchema: Schema {
        self == .connect
            ? .timestamp
            : .debeziumSchema(self == .text ? .string : .int64, "time.\(prefix)Timestamp")
    }

    package func value(ofDate date: SQLDateTime) -> Value {
        guard self == .text else {
            let days = Int32(clamping: date.days)
            return self == .connect ? .date(days) : .int32(days)
        }
        var bytes: [UInt8] = []
        date.appendDate(to: &bytes)
        return .string(bytes[...].string + "Z")
    }

    /// Converts a time that is given as the time since 1970. Returns nil if the result is out of range.
    package func value(ofTime time: SQLDateTime) -> Value? {
        guard let microseconds = time.epochMicroseconds else { return nil }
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

    /// Converts a timestamp. Returns nil if the result is out of range.
    package func value(ofTimestamp time: SQLDateTime) -> Value? {
        switch self {
        case .text: Self.isoValue(of: time, digits: nil)
        case .milliseconds: .int64(time.epochMilliseconds)
        case .connect: .timestamp(time.epochMilliseconds)
        case .microseconds: time.epochMicroseconds.map { .int64($0) }
        case .nanoseconds:
            time.epochMicroseconds.flatMap { Int64(exactly: Int128($0) * 1_000) }.map { .int64($0) }
        }
    }

    /// Returns a timestamp as text in UTC, with `digits` fractional digits or with as few as possible.
    package static func isoValue(of time: SQLDateTime, digits: Int?) -> Value {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(32)
        time.appendDate(to: &bytes)
        bytes.append(UInt8(ascii: "T"))
        time.appendTime(to: &bytes, digits: digits)
        bytes.append(UInt8(ascii: "Z"))
        return .string(String(decoding: bytes, as: UTF8.self))
    }
}

internal import TextFormats

/// A date, a time of day or a timestamp with microsecond precision, as SQL databases write it.
///
/// Days and microseconds are separate, because PostgreSQL's range does not fit in 64 bits of microseconds since 1970.
public struct SQLDateTime: Hashable, Sendable {
    public static let microsecondsPerDay: Int64 = 86_400_000_000

    /// The number of days since 1970-01-01 in the proleptic Gregorian calendar.
    public let days: Int64
    /// The number of microseconds since midnight. The value is always less than one day.
    public let microseconds: Int64

    /// Creates a timestamp. Microseconds outside the day carry over into the days.
    public init(days: Int64 = 0, microseconds: Int64 = 0) {
        let (carry, rest) = microseconds.quotientAndRemainder(dividingBy: Self.microsecondsPerDay)
        self.days = days + carry - (rest < 0 ? 1 : 0)
        self.microseconds = rest < 0 ? rest + Self.microsecondsPerDay : rest
    }

    public init(milliseconds: Int64) {
        self.init(days: milliseconds / 86_400_000, microseconds: milliseconds % 86_400_000 * 1_000)
    }

    /// Parses a date or a timestamp, such as `2020-01-02 03:04:05.6+02` or `0044-03-15 BC`, and converts it to UTC.
    public init?(timestamp text: ArraySlice<UInt8>) {
        var scanner = TextScanner(text)
        let isNegative = scanner.skip("-")
        _ = scanner.skip("+")
        guard var year = scanner.number(digitsMax: 7), scanner.skip("-"),
            let month = scanner.number(digitsMax: 2),
            scanner.skip("-"), let day = scanner.number(digitsMax: 2), (1...12).contains(month),
            (1...31).contains(day)
        else { return nil }
        var time: Int64 = 0
        if scanner.skip(" ") || scanner.skip("T"), let clock = scanner.readTimeOfDay() {
            time = clock
        }
        _ = scanner.skip(" ") || scanner.skip("Z")
        if scanner.skip("B"), scanner.skip("C") { year = 1 - year }
        guard scanner.isAtEnd else { return nil }
        let date = CivilDate(year: isNegative ? -year : year, month: month, day: day)
        self.init(days: date.daysSince1970, microseconds: time)
    }

    /// Parses a time of day, such as `03:04:05.6+02`, and converts it to UTC. `24:00:00` is parsed as the next
    /// midnight.
    public init?(time text: ArraySlice<UInt8>) {
        var scanner = TextScanner(text)
        guard let time = scanner.readTimeOfDay(), scanner.isAtEnd else { return nil }
        self.init(microseconds: time)
    }

    /// The number of milliseconds since 1970, rounded down. The result cannot overflow for a parsed timestamp.
    public var epochMilliseconds: Int64 { days &* 86_400_000 &+ microseconds / 1_000 }

    /// The microseconds since 1970, or nil if they do not fit.
    public var epochMicroseconds: Int64? {
        Int64(exactly: Int128(days) * 86_400_000_000 + Int128(microseconds))
    }

    /// Appends the date in ISO 8601 format, in which a year outside 0 to 9999 has a sign.
    public func appendDate(to text: inout [UInt8]) {
        let date = CivilDate(daysSince1970: days)
        if date.year < 0 || date.year > 9_999 {
            text.append(UInt8(ascii: date.year < 0 ? "-" : "+"))
        }
        appendDate(date, year: date.year.magnitude, to: &text)
    }

    /// Appends the time of day with `digits` fractional digits. If `digits` is nil, trailing zeros are omitted.
    public func appendTime(to text: inout [UInt8], digits: Int? = nil) {
        let seconds = UInt64(microseconds / 1_000_000)
        text.append(decimal: seconds / 3_600, width: 2)
        text.append(UInt8(ascii: ":"))
        text.append(decimal: seconds / 60 % 60, width: 2)
        text.append(UInt8(ascii: ":"))
        text.append(decimal: seconds % 60, width: 2)
        text.append(UInt8(ascii: "."))
        text.append(decimal: UInt64(microseconds % 1_000_000), width: 6)
        if let digits {
            text.removeLast(6 - min(max(digits, 0), 6))
        } else {
            while text.last == UInt8(ascii: "0") { text.removeLast() }
        }
        if text.last == UInt8(ascii: ".") { text.removeLast() }
    }

    /// Returns the text of a SQL literal with the selected parts. `zone` follows the time.
    public func sqlText(hasDate: Bool, hasTime: Bool, digits: Int? = nil, zone: String = "")
        -> String
    {
        var text: [UInt8] = []
        let date = CivilDate(daysSince1970: days)
        if hasDate {
            appendDate(date, year: (date.year > 0 ? date.year : 1 - date.year).magnitude, to: &text)
        }
        if hasDate && hasTime { text.append(UInt8(ascii: " ")) }
        if hasTime { appendTime(to: &text, digits: digits) }
        return text[...].string + zone + (hasDate && date.year <= 0 ? " BC" : "")
    }

    private func appendDate(_ date: CivilDate, year: UInt64, to text: inout [UInt8]) {
        text.append(decimal: year, width: 4)
        text.append(UInt8(ascii: "-"))
        text.append(decimal: UInt64(date.month), width: 2)
        text.append(UInt8(ascii: "-"))
        text.append(decimal: UInt64(date.day), width: 2)
    }
}

extension TextScanner {
    /// Reads `HH:MM[:SS[.fraction]]` with an optional offset from UTC, as microseconds since midnight in UTC.
    fileprivate mutating func readTimeOfDay() -> Int64? {
        guard let seconds = readClockSeconds() else { return nil }
        let local = seconds * 1_000_000 + fraction()
        let sign: Int64 = skip("+") ? 1 : skip("-") ? -1 : 0
        guard sign != 0 else {
            _ = skip("Z")
            return local
        }
        return readClockSeconds().map { local - sign * $0 * 1_000_000 }
    }

    private mutating func readClockSeconds() -> Int64? {
        guard let hours = number(digitsMax: 3), let minutes = skip(":") ? number(digitsMax: 2) : 0,
            let seconds = skip(":") ? number(digitsMax: 2) : 0
        else { return nil }
        return hours * 3_600 + minutes * 60 + seconds
    }
}

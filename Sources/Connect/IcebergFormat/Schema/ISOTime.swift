internal import TextFormats

/// A parser of dates and times in ISO 8601 format. It rejects a date that does not exist, and a fraction that
/// microseconds cannot represent.
package struct ISOTime {
    private var rest: Substring.UTF8View

    /// Returns the days since 1970 of a text such as `2024-02-29`. Debezium's `IsoDate` appends a `Z`.
    package static func date(_ text: String) -> Int32? {
        var parser = Self(rest: text[...].utf8)
        guard let days = parser.date() else { return nil }
        _ = parser.skip("Z")
        return parser.rest.isEmpty ? Int32(exactly: days) : nil
    }

    /// Returns the microseconds since midnight of a text such as `10:15:30.5`. A time with an offset becomes UTC.
    package static func time(_ text: String) -> Int64? {
        var parser = Self(rest: text[...].utf8)
        guard let time = parser.timeInUTC(), parser.rest.isEmpty else { return nil }
        return (time + .microsPerDay) % .microsPerDay
    }

    /// Returns the microseconds since 1970 of a text such as `2024-02-29T10:15:30+01:00`. The default offset is UTC.
    package static func timestamp(_ text: String) -> Int64? {
        var parser = Self(rest: text[...].utf8)
        guard let days = parser.date(), parser.skip("T") || parser.skip(" "),
            let time = parser.timeInUTC(), parser.rest.isEmpty
        else { return nil }
        return Int64(exactly: Int128(days) * Int128(Int64.microsPerDay) + Int128(time))
    }

    private mutating func date() -> Int64? {
        let sign = sign()
        guard let year = number(digits: 4...7), skip("-"), let month = number(digits: 2...2),
            skip("-"), let day = number(digits: 2...2)
        else { return nil }
        let date = CivilDate(year: (sign ?? 1) * year, month: month, day: day)
        return CivilDate(daysSince1970: date.daysSince1970) == date ? date.daysSince1970 : nil
    }

    private mutating func timeInUTC() -> Int64? {
        guard let hour = clockField(below: 24), skip(":"), let minute = clockField(below: 60),
            let second = skip(":") ? clockField(below: 60) : 0,
            let fraction = skip(".") ? microseconds() : 0, let offset = offsetSeconds()
        else { return nil }
        return (hour * 3_600 + minute * 60 + second - offset) * 1_000_000 + fraction
    }

    private mutating func microseconds() -> Int64? {
        let length = rest.count
        guard var fraction = number(digits: 1...6) else { return nil }
        for _ in length - rest.count..<6 { fraction *= 10 }
        while skip("0") {}
        return fraction
    }

    private mutating func offsetSeconds() -> Int64? {
        guard !skip("Z"), let sign = sign() else { return 0 }
        guard let hours = clockField(below: 24),
            let minutes = skip(":") || !rest.isEmpty ? clockField(below: 60) : 0
        else { return nil }
        return sign * (hours * 3_600 + minutes * 60)
    }

    private mutating func sign() -> Int64? { skip("+") ? 1 : skip("-") ? -1 : nil }

    private mutating func clockField(below limit: Int64) -> Int64? {
        number(digits: 2...2).flatMap { $0 < limit ? $0 : nil }
    }

    private mutating func number(digits: ClosedRange<Int>) -> Int64? {
        var (value, count): (Int64, Int) = (0, 0)
        while count < digits.upperBound, let byte = rest.first, byte &- UInt8(ascii: "0") < 10 {
            value = value * 10 + Int64(byte - UInt8(ascii: "0"))
            count += 1
            rest.removeFirst()
        }
        return count >= digits.lowerBound ? value : nil
    }

    private mutating func skip(_ character: Unicode.Scalar) -> Bool {
        guard rest.first == UInt8(ascii: character) else { return false }
        rest.removeFirst()
        return true
    }
}

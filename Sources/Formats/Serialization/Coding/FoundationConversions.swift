internal import Model
internal import TextFormats

#if canImport(FoundationEssentials)
package import FoundationEssentials
#else
package import Foundation
#endif

// The conversions of Foundation's types that the JSON serde shares with the serdes of `MartletSchemas`.

extension Date {
    /// The range from 0000-01-01T00:00:00Z to 9999-12-31T23:59:59Z, in seconds since the Unix epoch.
    private static let rfc3339Seconds: ClosedRange<Int64> = -62_167_219_200...253_402_300_799

    /// Creates a date from the time since the Unix epoch, in units of which a second has `unitsPerSecond`.
    package init(unixTime: Int64, unitsPerSecond: Int64) {
        self.init(timeIntervalSince1970: Double(unixTime) / Double(unitsPerSecond))
    }

    /// Returns the time since the Unix epoch, rounded to the nearest unit, or nil if the result is out of range.
    package func unixTime(unitsPerSecond: Int64) -> Int64? {
        Int64(exactly: (timeIntervalSince1970 * Double(unitsPerSecond)).rounded())
    }

    /// The whole seconds since the Unix epoch and the remaining microseconds, which are never negative. The value is
    /// nil unless the year is between 0 and 9999. A `Date` of this century has no reliable digits below a microsecond.
    package var secondsAndMicroseconds: (seconds: Int64, microseconds: Int64)? {
        guard let total = unixTime(unitsPerSecond: 1_000_000) else { return nil }
        let (seconds, rest) = total.quotientAndRemainder(dividingBy: 1_000_000)
        let parts = rest < 0 ? (seconds - 1, rest + 1_000_000) : (seconds, rest)
        return Self.rfc3339Seconds.contains(parts.0) ? parts : nil
    }

    /// The date as RFC 3339 text in UTC with 0, 3 or 6 decimal places, or nil unless the year is between 0 and 9999.
    package var rfc3339: String? {
        guard let (seconds, microseconds) = secondsAndMicroseconds else { return nil }
        var fraction = String(1_000_000 + microseconds).dropFirst()
        while fraction.hasSuffix("000") { fraction.removeLast(3) }
        return "\(Self.localText(seconds: seconds))\(fraction.isEmpty ? "" : ".")\(fraction)Z"
    }

    /// Parses RFC 3339 text. The offset may also omit its colon, as Java's `SimpleDateFormat` writes it.
    ///
    /// `Date.ISO8601FormatStyle` is not used, because it writes no more than milliseconds.
    package init?(rfc3339 text: String) {
        let local = text.prefix(19).uppercased()
        let fields = local.split { !$0.isNumber }.compactMap { UInt16($0) }.map { Int64($0) }
        guard fields.count == 6 else { return nil }
        let days = CivilDate(year: fields[0], month: fields[1], day: fields[2]).daysSince1970
        let seconds: Int64 = days * 86_400 + fields[3] * 3_600 + fields[4] * 60 + fields[5]
        // Formatting the result rejects both a wrong layout and a field that is out of range.
        guard Self.localText(seconds: seconds) == local else { return nil }
        var rest = text.dropFirst(19)
        var fraction = 0.0
        if rest.first == "." {
            let digits = rest.dropFirst().prefix { $0.isASCII && $0.isNumber }
            guard !digits.isEmpty, let value = Double("0.\(digits)") else { return nil }
            (fraction, rest) = (value, rest[digits.endIndex...])
        }
        guard let offset = Self.offsetSeconds(rest) else { return nil }
        self.init(timeIntervalSince1970: Double(seconds - offset) + fraction)
    }

    /// Returns the text `YYYY-MM-DDThh:mm:ss`.
    private static func localText(seconds: Int64) -> Substring {
        Timestamp(seconds * 1_000).iso8601.prefix(19)
    }

    /// Parses `Z`, `+hh:mm` or `+hhmm`.
    private static func offsetSeconds(_ zone: Substring) -> Int64? {
        if zone == "Z" || zone == "z" { return 0 }
        let layout = String(zone.dropFirst().map { $0.isNumber ? "0" : $0 })
        guard zone.first == "+" || zone.first == "-", layout == "00:00" || layout == "0000",
            let hours = Int64(zone.dropFirst().prefix(2)), let minutes = Int64(zone.suffix(2)),
            hours < 24, minutes < 60
        else { return nil }
        return (zone.first == "+" ? 60 : -60) * (hours * 60 + minutes)
    }
}

extension Decimal {
    /// The maximum length of a number. It exceeds the length of every `Decimal` without an exponent.
    private static let textLengthMax = 256

    /// Parses text in the format of a JSON number. Returns nil for other text, and for a number that is out of range.
    ///
    /// `Decimal(string:)` alone would accept any text that starts with a number.
    package init?(number text: String) {
        let exponent = text.drop { $0 != "e" && $0 != "E" }.dropFirst()
        guard text.utf8.count <= Self.textLengthMax, JSONNumber(text: text) != nil,
            exponent.isEmpty || Int16(exponent) != nil, let value = Decimal(string: text),
            value.isFinite
        else { return nil }
        self = value
    }
}

internal import Model
internal import TextFormats

/// A date pattern in Java's syntax, with English names and the proleptic Gregorian calendar.
public struct DateFormat: Sendable {
    /// The library whose pattern letters apply.
    public enum Dialect: Sendable {
        /// `SimpleDateFormat`, which Kafka's transforms use. Weeks start on Sunday, and `Y` is the week-based year.
        case simpleDateFormat
        /// Joda-Time, which `path.format` uses. Weeks follow ISO 8601, `Y` is the year and `x` is the week-based year.
        case joda

        fileprivate var letters: String {
            self == .joda ? "GyYxMwdDEeaHkKhmsSZ" : "GyYMLwWdDFEuaHkKhmsSzZX"
        }
    }

    /// The error for a pattern that cannot be parsed.
    public struct InvalidPattern: Error {
        public let reason: String
    }

    enum Token {
        case text(String)
        case field(Unicode.Scalar, width: Int)
    }

    static let months = [
        "January", "February", "March", "April", "May", "June", "July", "August", "September",
        "October", "November",
        "December",
    ]
    static let weekdays = [
        "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday",
    ]

    public let pattern: String
    private let dialect: Dialect
    private(set) var tokens: [Token] = []

    public init(_ pattern: String, dialect: Dialect = .simpleDateFormat) throws(InvalidPattern) {
        self.pattern = pattern
        self.dialect = dialect
        var isQuoted = false
        var rest = pattern.unicodeScalars[...]
        while let letter = rest.popFirst() {
            if letter == "'", rest.first != "'" {
                isQuoted.toggle()
            } else if isQuoted || !(letter.isASCII && letter.properties.isAlphabetic) {
                // Two consecutive single quotes represent one literal quote.
                if letter == "'" { rest.removeFirst() }
                tokens.append(.text(String(letter)))
            } else {
                let width = 1 + rest.prefix { $0 == letter }.count
                guard dialect.letters.unicodeScalars.contains(letter), letter != "X" || width <= 3
                else {
                    throw InvalidPattern(
                        reason:
                            "The date pattern has the unsupported field '\(letter)'. Quote literal text."
                    )
                }
                rest.removeFirst(width - 1)
                tokens.append(.field(letter, width: width))
            }
        }
        guard !isQuoted else {
            throw InvalidPattern(reason: "The date pattern has an unterminated quote.")
        }
    }

    /// Creates a format from a string literal. An invalid pattern is a programming error and stops the process.
    public init(constant pattern: StaticString, dialect: Dialect = .simpleDateFormat) {
        do { try self.init(pattern.description, dialect: dialect) } catch {
            preconditionFailure(error.reason)
        }
    }

    /// Formats an instant, given in milliseconds since the Unix epoch.
    public func format(_ instant: Int64, in zone: TimeZone = .utc) -> String {
        let offset = zone.offset(atMillis: instant)
        let time = CivilTime(Timestamp(instant &+ offset))
        var result = ""
        for token in tokens {
            switch token {
            case .text(let text): result += text
            case .field("z", let width):
                result += zone.id == "UTC" && width > 3 ? "Coordinated Universal Time" : zone.id
            case .field(let letter, let width) where letter == "Z" || letter == "X":
                result += offsetText(offset, letter, width: width)
            case .field(let letter, let width): result += text(letter, width: width, time)
            }
        }
        return result
    }

    private func offsetText(_ offset: Int64, _ letter: Unicode.Scalar, width: Int) -> String {
        if letter == "X", offset == 0 { return "Z" }
        let hours = (offset < 0 ? "-" : "+") + Self.padded(abs(offset) / 3_600_000, 2)
        if letter == "X", width == 1 { return hours }
        let hasColon = letter == "X" ? width == 3 : dialect == .joda && width > 1
        return hours + (hasColon ? ":" : "") + Self.padded(abs(offset) / 60_000 % 60, 2)
    }

    private func text(_ letter: Unicode.Scalar, width: Int, _ time: CivilTime) -> String {
        func name(_ name: String) -> String { width > 3 ? name : String(name.prefix(3)) }
        func year(_ year: Int64) -> String {
            let ofEra = year > 0 ? year : 1 - year
            return Self.padded(width == 2 ? ofEra % 100 : ofEra, width)
        }
        switch letter {
        case "G": return time.date.year > 0 ? "AD" : "BC"
        case "a": return time.hour < 12 ? "AM" : "PM"
        case "M" where width > 2, "L" where width > 2:
            return name(Self.months[Int(time.date.month) - 1])
        case "E": return name(Self.weekdays[Int(time.date.weekday) - 1])
        case "y": return year(time.date.year)
        case "Y" where dialect == .joda: return year(time.date.year)
        case "Y", "x": return year(decidingDay(ofWeekOf: time.date).year)
        case "S" where dialect == .joda:
            return String(
                (Self.padded(time.millisecond, 3) + String(repeating: "0", count: width)).prefix(
                    width))
        default: return Self.padded(number(letter, time), width)
        }
    }

    private func number(_ letter: Unicode.Scalar, _ time: CivilTime) -> Int64 {
        switch letter {
        case "M", "L": time.date.month
        case "w": (decidingDay(ofWeekOf: time.date).dayOfYear - 1) / 7 + 1
        case "W": (time.date.day + 5 - time.date.weekday % 7) / 7 + 1
        case "d": time.date.day
        case "D": time.date.dayOfYear
        case "F": (time.date.day - 1) / 7 + 1
        case "u", "e": time.date.weekday
        case "H": time.hour
        case "k": (time.hour + 23) % 24 + 1
        case "K": time.hour % 12
        case "h": (time.hour + 11) % 12 + 1
        case "m": time.minute
        case "s": time.second
        case "S": time.millisecond
        default: preconditionFailure("The initializer rejects the pattern letter \(letter).")
        }
    }

    /// Returns the day that decides to which year a week belongs: Thursday in ISO 8601, and Saturday in the US.
    private func decidingDay(ofWeekOf date: CivilDate) -> CivilDate {
        CivilDate(
            daysSince1970: date.daysSince1970
                + (dialect == .joda ? 4 - date.weekday : 6 - date.weekday % 7))
    }

    private static func padded(_ number: Int64, _ width: Int) -> String {
        let digits = String(number)
        return String(repeating: "0", count: max(width - digits.utf8.count, 0)) + digits
    }
}

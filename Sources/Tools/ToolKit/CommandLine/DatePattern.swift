package import Model
internal import TextFormats
internal import ToolIO

/// A date format in the pattern syntax of Java's `SimpleDateFormat`. It formats times in UTC with English names.
package struct DatePattern: Hashable, Sendable {
    private enum Token: Hashable, Sendable {
        case text(String)
        case field(Character, width: Int)
    }
    private let tokens: [Token]

    /// The supported pattern letters. Java's letters for week-based calendars are not supported.
    private static let letters = "GyMLdDFEuaHkKhmsSzZX"

    init(_ pattern: String) throws(ToolFailure) {
        var tokens: [Token] = []
        var isQuoted = false
        var rest = pattern[...]
        while let character = rest.popFirst() {
            if character == "'" {
                // Two consecutive single quotes stand for one literal quote.
                if rest.first == "'" {
                    rest.removeFirst()
                    tokens.append(.text("'"))
                } else {
                    isQuoted.toggle()
                }
            } else if isQuoted || !(character.isASCII && character.isLetter) {
                tokens.append(.text(String(character)))
            } else {
                guard Self.letters.contains(character) else {
                    throw .usage("Illegal pattern character '\(character)'")
                }
                let run = rest.prefix { $0 == character }
                rest.removeFirst(run.count)
                tokens.append(.field(character, width: run.count + 1))
            }
        }
        guard !isQuoted else { throw .usage("Unterminated quote in '\(pattern)'") }
        self.tokens = tokens
    }

    package func render(_ time: Timestamp) -> String {
        let moment = CalendarFields(time)
        return tokens.map { piece in
            switch piece {
            case .text(let text): text
            case .field(let letter, let width): Self.text(letter, width, moment)
            }
        }.joined()
    }

    /// Parses `--date-format`. Returns nil if the flag is absent.
    package static func parse(from arguments: Arguments) throws(ToolFailure) -> DatePattern? {
        guard let pattern = arguments.value("date-format") else { return nil }
        return try DatePattern(pattern)
    }

    /// A timestamp split into calendar fields.
    private struct CalendarFields {
        let year: Int64
        let month: Int64
        let day: Int64
        let dayOfYear: Int64
        /// The day of the week, where 1 is Monday.
        let weekday: Int64
        let hour: Int64
        let minute: Int64
        let second: Int64
        let millisecond: Int64

        init(_ time: Timestamp) {
            let civil = CivilTime(time)
            (year, month, day) = (civil.date.year, civil.date.month, civil.date.day)
            (dayOfYear, weekday) = (civil.date.dayOfYear, civil.date.weekday)
            (hour, minute, second) = (civil.hour, civil.minute, civil.second)
            millisecond = civil.millisecond
        }
    }

    private static let months = [
        "January", "February", "March", "April", "May", "June", "July", "August", "September",
        "October", "November", "December",
    ]
    private static let days = [
        "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday",
    ]

    private static func text(_ letter: Character, _ width: Int, _ at: CalendarFields) -> String {
        switch letter {
        case "G": return "AD"
        case "a": return at.hour < 12 ? "AM" : "PM"
        case "z": return width < 4 ? "UTC" : "Coordinated Universal Time"
        case "Z": return "+0000"
        case "X": return "Z"
        case "M", "L":
            guard width > 2 else { return padded(at.month, width) }
            return name(months[Int(at.month) - 1], width)
        case "E": return name(days[Int(at.weekday) - 1], width)
        case "y": return padded(width == 2 ? at.year % 100 : at.year, width)
        default: return padded(number(letter, at), width)
        }
    }

    private static func number(_ letter: Character, _ at: CalendarFields) -> Int64 {
        switch letter {
        case "d": at.day
        case "D": at.dayOfYear
        case "F": (at.day - 1) / 7 + 1
        case "u": at.weekday
        case "H": at.hour
        case "k": at.hour == 0 ? 24 : at.hour
        case "K": at.hour % 12
        case "h": at.hour % 12 == 0 ? 12 : at.hour % 12
        case "m": at.minute
        case "s": at.second
        case "S": at.millisecond
        default: preconditionFailure("\(letter) is not a supported pattern letter")
        }
    }

    private static func name(_ name: String, _ width: Int) -> String {
        width > 3 ? name : String(name.prefix(3))
    }

    private static func padded(_ number: Int64, _ width: Int) -> String {
        let digits = "\(number)"
        return String(repeating: "0", count: max(0, width - digits.count)) + digits
    }
}

extension DatePattern? {
    /// Formats `time` with the pattern or, if there is no pattern, in the default format of Kafka's performance tools.
    package func render(_ time: Timestamp) -> String {
        self?.render(time) ?? TimestampFormat.render(time)
    }
}

internal import Model
internal import Platform
internal import TextFormats

extension DateFormat {
    /// Parses a time in UTC, unless the text has a zone. Returns the milliseconds since the Unix epoch, or nil.
    ///
    /// Like `SimpleDateFormat`, the method ignores trailing text, and a field beyond its range carries over into the
    /// next larger field. A date that is given only by weeks is not supported.
    public func parse(_ text: String) -> Int64? {
        var rest = Array(text.utf8)[...]
        var fields = ParsedFields()
        for (index, token) in tokens.enumerated() {
            switch token {
            case .text(let literal): guard rest.take(literal) else { return nil }
            case .field(let letter, let width):
                rest = rest.drop { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") }
                // The pattern's field width limits the digits only if another numeric field follows without a
                // separator.
                let isLimited = index + 1 < tokens.count && tokens[index + 1].isNumeric
                let isValid =
                    token.isNumeric
                    ? fields.takeNumber(letter, width: width, isLimited: isLimited, from: &rest)
                    : fields.takeText(letter, width: width, from: &rest)
                guard isValid else { return nil }
            }
        }
        return fields.instant
    }
}

extension DateFormat.Token {
    fileprivate var isNumeric: Bool {
        guard case .field(let letter, let width) = self else { return false }
        return letter == "M" || letter == "L"
            ? width <= 2 : !"GEazZX".unicodeScalars.contains(letter)
    }
}

/// The calendar fields that a text has supplied so far.
private struct ParsedFields {
    /// The maximum number of digits in a field. The limit keeps the arithmetic within 128 bits and `CivilDate` within
    /// its range.
    private static let digitsMax = 10
    private static let zoneHours: KeyValuePairs<String, Int64> = [
        "UTC": 0, "Coordinated Universal Time": 0, "EST": -5, "EDT": -4, "CST": -6, "CDT": -5,
        "MST": -7, "MDT": -6,
        "PST": -8, "PDT": -7, "CET": 1, "CEST": 2, "EET": 2, "EEST": 3, "JST": 9,
    ]

    private var (year, month, day): (Int64, Int64, Int64) = (1970, 1, 1)
    private var (minute, second, millisecond, offset): (Int64, Int64, Int64, Int64) = (0, 0, 0, 0)
    private var hourOfDay: Int64?
    private var hourOfHalfDay: Int64 = 0
    private var (isAfternoon, isBeforeCommonEra) = (false, false)
    private var (hasWeekYear, hasWeek, hasDay) = (false, false, false)

    var instant: Int64? {
        guard hasDay || !hasWeek else { return nil }
        let fullYear = (isBeforeCommonEra ? 1 - year : year) + (month - 1).floorDivided(by: 12)
        var days = CivilDate(year: fullYear, month: (month - 1).floorModulo(12) + 1, day: day)
            .daysSince1970
        if hasWeekYear {
            // Given a week-based year, `SimpleDateFormat` ignores the month and the day, and selects the Sunday that
            // starts the first week.
            guard !hasWeek else { return nil }
            let first = CivilDate(year: year, month: 1, day: 1)
            days = first.daysSince1970 - first.weekday % 7
        }
        let hour = hourOfDay ?? hourOfHalfDay + (isAfternoon ? 12 : 0)
        let time = ((hour * 60 + minute) * 60 + second) * 1_000 + millisecond - offset
        return Int64(exactly: Int128(days) * Int128(Int64.millisPerDay) + Int128(time))
    }

    mutating func takeNumber(
        _ letter: Unicode.Scalar, width: Int, isLimited: Bool, from text: inout ArraySlice<UInt8>
    ) -> Bool {
        let (available, isNegative) = (text.count, text.take("-"))
        guard !isLimited || available >= width,
            let magnitude = text.takeNumber(
                digitsMax: min(isLimited ? width : .max, Self.digitsMax))
        else { return false }
        let number = isNegative ? -magnitude : magnitude
        switch letter {
        case "y", "Y":
            year =
                width <= 2 && !isNegative && available - text.count == 2
                ? Self.year(endingIn: number) : number
            hasWeekYear = letter == "Y"
        case "M", "L": month = number
        case "d": (day, hasDay) = (number, true)
        case "D": (month, day, hasDay) = (1, number, true)
        case "H": hourOfDay = number
        case "k": hourOfDay = number == 24 ? 0 : number
        case "K": hourOfHalfDay = number
        case "h": hourOfHalfDay = number == 12 ? 0 : number
        case "m": minute = number
        case "s": second = number
        case "S": millisecond = number
        default: hasWeek = true
        }
        return true
    }

    mutating func takeText(_ letter: Unicode.Scalar, width: Int, from text: inout ArraySlice<UInt8>)
        -> Bool
    {
        func takeName(_ names: [String]) -> Int? {
            names.firstIndex { text.take($0, ignoringCase: true) }
                ?? names.firstIndex { text.take(String($0.prefix(3)), ignoringCase: true) }
        }
        switch letter {
        case "G": return takeName(["AD", "BC"]).map { isBeforeCommonEra = $0 == 1 } != nil
        case "a": return takeName(["AM", "PM"]).map { isAfternoon = $0 == 1 } != nil
        case "M", "L": return takeName(DateFormat.months).map { month = Int64($0) + 1 } != nil
        case "E": return takeName(DateFormat.weekdays) != nil
        case "X":
            if text.take("Z") { return true }
            let size = [3, 5, 6][width - 1]
            var field = text.prefix(size)
            guard field.count == size, let parsed = field.takeZoneOffset(), field.isEmpty else {
                return false
            }
            text.removeFirst(size)
            offset = parsed
            return true
        default:
            if let zone = Self.zoneHours.first(where: { text.take($0.key, ignoringCase: true) }) {
                offset = zone.value * 3_600_000
                return true
            }
            let hasName = text.take("GMT", ignoringCase: true)
            guard let parsed = text.takeZoneOffset() ?? (hasName ? 0 : nil) else { return false }
            offset = parsed
            return true
        }
    }

    /// Returns the year with these last two digits that lies within 80 years before and 20 years after today.
    private static func year(endingIn digits: Int64) -> Int64 {
        let earliest = CivilTime(SystemClock.wall()).date.year - 80
        return earliest + (digits - earliest).floorModulo(100)
    }
}

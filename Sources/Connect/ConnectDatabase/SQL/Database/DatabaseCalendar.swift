internal import SQLClient
internal import TextFormats
internal import TimeFormats

/// A converter between the dates and times that a database displays and the UTC instants that Connect stores. It
/// follows Java's `GregorianCalendar`, which the JDBC drivers use (docs/design/connect.md).
struct DatabaseCalendar {
    /// The millisecond values by which the JDBC driver represents PostgreSQL's timestamps `infinity` and `-infinity`.
    static let infinity: (positive: Int64, negative: Int64) = (
        9_223_372_036_825_200_000, -9_223_372_036_832_400_000
    )

    /// 1582-10-15, the first day of the Gregorian calendar, in days since 1970.
    private static let gregorianStart: Int64 = -141_427
    /// The number of days from March 1 of the Julian year 0 to 1970-01-01.
    private static let julianEpochOffset: Int64 = 719_470
    /// 1900-01-01 in days since 1970. For earlier times, Java applies the zone's current standard offset.
    private static let zoneHistoryStart: Int64 = -25_567
    /// 2030-01-01 and 2030-07-01 in epoch milliseconds. Every time zone is on standard time on one of these days.
    private static let winterAndSummer: [Int64] = [1_893_456_000_000, 1_909_094_400_000]

    let zone: TimeZone
    /// True if dates before 1582-10-15 are Julian dates, as `date.calendar.system=LEGACY` specifies.
    let isLegacy: Bool
    let product: SQLProduct

    /// Returns true if a column holds local times. MariaDB displays even its `TIMESTAMP` columns without an offset.
    func holdsLocalTime(_ kind: SQLColumn.Kind) -> Bool {
        product != .postgres || (kind != .zonedTimestamp && kind != .zonedTime)
    }

    /// Converts a timestamp column's value to an instant. An ambiguous local time resolves to the later instant.
    func convertToInstant(_ value: SQLDateTime, from kind: SQLColumn.Kind) -> SQLDateTime {
        let local = SQLDateTime(
            days: epochDay(ofDate: value.days), microseconds: value.microseconds)
        guard holdsLocalTime(kind) else { return local }
        let milliseconds = local.epochMilliseconds
        let later = utcOffsetMilliseconds(at: local.adding(milliseconds: 86_400_000))
        let isLaterValid = utcOffsetMilliseconds(at: local.adding(milliseconds: -later)) == later
        return local.adding(
            milliseconds: isLaterValid
                ? -later : zone.millis(fromLocal: milliseconds) &- milliseconds)
    }

    /// Converts an instant to the value of a timestamp column.
    func localDateTime(_ instant: SQLDateTime, for kind: SQLColumn.Kind) -> SQLDateTime {
        let local = instant.adding(
            milliseconds: holdsLocalTime(kind) ? utcOffsetMilliseconds(at: instant) : 0)
        return SQLDateTime(days: date(ofEpochDay: local.days), microseconds: local.microseconds)
    }

    /// Converts a date as the database displays it to the number of days that Connect's `Date` type stores.
    func epochDay(ofDate days: Int64) -> Int64 {
        guard isLegacy, days < Self.gregorianStart else { return days }
        let date = CivilDate(daysSince1970: days)
        let year = date.month <= 2 ? date.year - 1 : date.year
        let daysSinceMarch = (153 * ((date.month + 9) % 12) + 2) / 5 + date.day - 1
        return (1_461 * year).floorDivided(by: 4) + daysSinceMarch - Self.julianEpochOffset
    }

    /// Converts the number of days in a Connect `Date` to the date that the database displays.
    func date(ofEpochDay days: Int64) -> Int64 {
        guard isLegacy, days < Self.gregorianStart else { return days }
        let year = (4 * (days + Self.julianEpochOffset) + 3).floorDivided(by: 1_461)
        let daysSinceMarch = days + Self.julianEpochOffset - (1_461 * year).floorDivided(by: 4)
        let monthsSinceMarch = (5 * daysSinceMarch + 2) / 153
        return CivilDate(
            year: monthsSinceMarch >= 10 ? year + 1 : year, month: (monthsSinceMarch + 2) % 12 + 1,
            day: daysSinceMarch - (153 * monthsSinceMarch + 2) / 5 + 1
        ).daysSince1970
    }

    /// Converts a time of day to or from UTC, using the zone's UTC offset on 1970-01-01. The result wraps at midnight.
    func convertTimeOfDay(_ time: SQLDateTime, toUTC: Bool) -> SQLDateTime {
        let offset = zone.offset(atMillis: 0)
        guard offset != 0 else { return time }
        return SQLDateTime(
            microseconds: time.adding(milliseconds: toUTC ? -offset : offset).microseconds)
    }

    private func utcOffsetMilliseconds(at instant: SQLDateTime) -> Int64 {
        guard instant.days < Self.zoneHistoryStart else {
            return zone.offset(atMillis: instant.epochMilliseconds)
        }
        return Self.winterAndSummer.map(zone.offset).min() ?? 0
    }
}

extension SQLDateTime {
    func adding(milliseconds: Int64) -> SQLDateTime {
        SQLDateTime(days: days, microseconds: microseconds + milliseconds * 1_000)
    }
}

/// A date in the proleptic Gregorian calendar.
///
/// The conversions are Howard Hinnant's `civil_from_days` and `days_from_civil`. They use 400-year eras whose years
/// start in March, so that a leap day is the last day of its year. They do not overflow for years within ±10^15.
public struct CivilDate: Hashable, Sendable {
    private static let daysPerEra: Int64 = 146_097
    /// The days from 0000-03-01 to 1970-01-01.
    private static let epochOffset: Int64 = 719_468

    public let year: Int64
    /// The month, from 1 to 12.
    public let month: Int64
    /// The day of the month, starting at 1.
    public let day: Int64

    /// Creates a date without validating it. In `daysSince1970`, excess days carry over into the next month.
    public init(year: Int64, month: Int64, day: Int64) {
        self.year = year
        self.month = month
        self.day = day
    }

    public init(daysSince1970 days: Int64) {
        let (era, dayOfEra) = (days + Self.epochOffset).flooredDivision(by: Self.daysPerEra)
        let leapDays = dayOfEra / 1_460 - dayOfEra / 36_524 + dayOfEra / 146_096
        let yearOfEra = (dayOfEra - leapDays) / 365
        let daysSinceMarch = dayOfEra - Self.days(inFirstYears: yearOfEra)
        let monthsSinceMarch = (5 * daysSinceMarch + 2) / 153
        day = daysSinceMarch - (153 * monthsSinceMarch + 2) / 5 + 1
        month = (monthsSinceMarch + 2) % 12 + 1
        year = era * 400 + yearOfEra + (month <= 2 ? 1 : 0)
    }

    /// The days since 1970-01-01, which are negative for earlier dates.
    public var daysSince1970: Int64 {
        let (era, yearOfEra) = (month <= 2 ? year - 1 : year).flooredDivision(by: 400)
        let monthsSinceMarch = (month + 9) % 12
        let daysSinceMarch = (153 * monthsSinceMarch + 2) / 5 + day - 1
        return era * Self.daysPerEra + Self.days(inFirstYears: yearOfEra) + daysSinceMarch
            - Self.epochOffset
    }

    /// The day of the year, where January 1 is 1.
    public var dayOfYear: Int64 {
        daysSince1970 - Self(year: year, month: 1, day: 1).daysSince1970 + 1
    }

    /// The ISO 8601 day of the week, from 1 (Monday) to 7 (Sunday).
    public var weekday: Int64 {
        // 1970-01-01 was a Thursday.
        (daysSince1970 + 3).flooredDivision(by: 7).remainder + 1
    }

    /// Returns the number of days in the first `years` years of an era.
    private static func days(inFirstYears years: Int64) -> Int64 {
        years * 365 + years / 4 - years / 100
    }
}

extension Int64 {
    /// Divides by a positive number and rounds down, so that the remainder is never negative.
    func flooredDivision(by divisor: Int64) -> (quotient: Int64, remainder: Int64) {
        let (quotient, remainder) = quotientAndRemainder(dividingBy: divisor)
        return remainder < 0 ? (quotient - 1, remainder + divisor) : (quotient, remainder)
    }
}

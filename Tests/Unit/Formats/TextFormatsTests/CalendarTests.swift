import Model
import Testing
import TextFormats

@Suite("Calendar")
struct CalendarTests {
    @Test(arguments: [
        (Int64(0), "1970-01-01T00:00:00.000Z"), (951_782_399_999, "2000-02-28T23:59:59.999Z"),
        (951_782_400_000, "2000-02-29T00:00:00.000Z"),
        (1_709_251_199_000, "2024-02-29T23:59:59.000Z"),
        (4_107_542_400_000, "2100-03-01T00:00:00.000Z"), (-1, "1969-12-31T23:59:59.999Z"),
    ])
    func `timestamps are formatted as ISO 8601 across leap years`(time: Int64, text: String) {
        #expect(Timestamp(time).iso8601 == text)
    }

    @Test func `date conversion round-trips for every day of a 400-year calendar cycle`() {
        var expected = CivilDate(year: -200, month: 1, day: 1)
        let start = expected.daysSince1970
        for days in start...start + 146_097 {
            guard CivilDate(daysSince1970: days) == expected, expected.daysSince1970 == days else {
                Issue.record("Day \(days) is not \(expected).")
                return
            }
            expected = successor(of: expected)
        }
    }

    @Test(arguments: [Int64.min, -1, 0, .max])
    func `extreme timestamps round-trip through their calendar fields`(_ milliseconds: Int64) {
        let time = CivilTime(Timestamp(milliseconds))
        let inDay = ((time.hour * 60 + time.minute) * 60 + time.second) * 1_000 + time.millisecond
        #expect(time.date.daysSince1970 &* 86_400_000 &+ inDay == milliseconds)
    }

    @Test func `the weekday and the day of the year are correct before 1970`() {
        let date = CivilDate(year: 1968, month: 12, day: 31)
        #expect([date.weekday, date.dayOfYear] == [2, 366])
    }

    @Test func `timestamps are formatted in Java's date format`() {
        #expect(Timestamp(951_782_399_999).javaDate == "Mon Feb 28 23:59:59 UTC 2000")
        #expect(Timestamp(-1).javaDate == "Thu Jan 01 00:00:00 UTC 1970")
    }

    private func successor(of date: CivilDate) -> CivilDate {
        let (year, month) = (date.year, date.month)
        let isLeapYear =
            year.isMultiple(of: 400) || (year.isMultiple(of: 4) && !year.isMultiple(of: 100))
        let lengths: [Int64] = [31, isLeapYear ? 29 : 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]
        if date.day < lengths[Int(month) - 1] {
            return CivilDate(year: year, month: month, day: date.day + 1)
        }
        return CivilDate(year: month == 12 ? year + 1 : year, month: month % 12 + 1, day: 1)
    }
}

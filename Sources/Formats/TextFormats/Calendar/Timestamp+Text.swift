public import Model

extension Timestamp {
    private static let weekdayNames = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"]
    private static let monthNames = [
        "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
    ]

    /// The timestamp in ISO 8601 format, such as `2026-11-21T09:00:00.123Z`.
    public var iso8601: String {
        let time = CivilTime(self)
        let date = time.date
        return
            "\(date.year.zeroPadded(to: 4))-\(date.month.zeroPadded(to: 2))-\(date.day.zeroPadded(to: 2))"
            + "T\(time.clockText).\(time.millisecond.zeroPadded(to: 3))Z"
    }

    /// The timestamp in the format of Java's `Date.toString`, such as `Sat Nov 21 09:23:39 UTC 2026`. A negative
    /// timestamp is formatted as 0.
    public var javaDate: String {
        let time = CivilTime(Timestamp(Swift.max(rawValue, 0)))
        let date = time.date
        return
            "\(Self.weekdayNames[Int(date.weekday) - 1]) \(Self.monthNames[Int(date.month) - 1]) "
            + "\(date.day.zeroPadded(to: 2)) \(time.clockText) UTC \(date.year)"
    }
}

extension Int64 {
    /// Returns the decimal text with leading zeros up to `width` characters.
    func zeroPadded(to width: Int) -> String {
        let digits = String(self)
        return String(repeating: "0", count: Swift.max(0, width - digits.count)) + digits
    }
}

internal import TextFormats

/// The UTC offsets of a time zone over time, as a TZif file defines them (RFC 8536). All values are in seconds.
struct ZoneRules: Sendable {
    private static let headerSize = 44

    private var initialOffset: Int64
    /// The changes of the offset, in ascending order.
    private var transitions: [(instant: Int64, offset: Int64)] = []
    /// The rule for instants after the last transition, if the zone still observes daylight saving time.
    private var recurring: RecurringRule?

    init(fixedOffset: Int64) { initialOffset = fixedOffset }

    /// Parses a file of version 2 or later. Returns nil if it is malformed.
    init?(tzif file: [UInt8]) {
        func signed(at start: Int, size: Int) -> Int64 {
            file[start..<start + size].reduce(file[start] >= 0x80 ? -1 : 0) { $0 << 8 | Int64($1) }
        }
        func block(at start: Int, timeSize: Int) -> (transitions: Int, types: Int, end: Int)? {
            guard file.count >= start + Self.headerSize, file[start...].starts(with: "TZif".utf8)
            else { return nil }
            let counts = (0..<6).map {
                Int(UInt32(truncatingIfNeeded: signed(at: start + 20 + 4 * $0, size: 4)))
            }
            let sizes = [1, 1, timeSize + 4, timeSize + 1, 6, 1]
            let end = zip(counts, sizes).reduce(start + Self.headerSize) { $0 + $1.0 * $1.1 }
            return end <= file.count && counts[4] > 0 ? (counts[3], counts[4], end) : nil
        }
        // The parser skips the first data block, which holds the same data with 32-bit times.
        guard let first = block(at: 0, timeSize: 4), let data = block(at: first.end, timeSize: 8)
        else { return nil }
        let times = first.end + Self.headerSize
        let offsets = (0..<data.types).map {
            signed(at: times + 9 * data.transitions + 6 * $0, size: 4)
        }
        initialOffset = offsets[0]
        for index in 0..<data.transitions {
            let type = Int(file[times + 8 * data.transitions + index])
            guard type < offsets.count else { return nil }
            transitions.append((signed(at: times + 8 * index, size: 8), offsets[type]))
        }
        recurring = RecurringRule(file[data.end...].dropFirst())
    }

    func offset(at instant: Int64) -> Int64 {
        var (low, high) = (0, transitions.count)
        while low < high {
            let middle = (low + high) / 2
            if transitions[middle].instant <= instant { low = middle + 1 } else { high = middle }
        }
        if low == transitions.count, let recurring { return recurring.offset(at: instant) }
        return low == 0 ? initialOffset : transitions[low - 1].offset
    }
}

/// A yearly daylight saving rule in the syntax of the POSIX variable TZ, such as `EST5EDT,M3.2.0,M11.1.0`.
private struct RecurringRule {
    /// A local time on a weekday of a month. Week 5 is the last week, and weekday 0 is Sunday.
    private struct Change {
        let month: Int64
        let week: Int64
        let weekday: Int64
        let time: Int64

        init?(_ text: inout ArraySlice<UInt8>) {
            guard text.take(",M"), let month = text.takeNumber(digitsMax: 2), text.take("."),
                let week = text.takeNumber(digitsMax: 1), text.take("."),
                let weekday = text.takeNumber(digitsMax: 1),
                let time = text.take("/") ? RecurringRule.takeTime(&text) : 7_200
            else { return nil }
            (self.month, self.week, self.weekday, self.time) = (month, week, weekday, time)
        }

        func localTime(in year: Int64) -> Int64 {
            let first = CivilDate(year: year, month: month, day: 1)
            var day =
                first.daysSince1970 + (weekday - first.weekday).floorModulo(7) + 7 * (week - 1)
            if CivilDate(daysSince1970: day).month != month { day -= 7 }
            return day * 86_400 + time
        }
    }

    private let standard: Int64
    private let daylight: Int64
    private let start: Change
    private let end: Change

    /// Parses the footer of a TZif file. Returns nil if the footer has no daylight saving rule.
    init?(_ footer: ArraySlice<UInt8>) {
        var text = footer
        Self.skipName(&text)
        guard let west = Self.takeTime(&text) else { return nil }
        Self.skipName(&text)
        standard = -west
        daylight = Self.takeTime(&text).map { -$0 } ?? standard + 3_600
        guard let start = Change(&text), let end = Change(&text) else { return nil }
        (self.start, self.end) = (start, end)
    }

    func offset(at instant: Int64) -> Int64 {
        let year = CivilDate(daysSince1970: (instant + standard).floorDivided(by: 86_400)).year
        let hasStarted = instant >= start.localTime(in: year) - standard
        let hasEnded = instant >= end.localTime(in: year) - daylight
        // In the southern hemisphere, daylight saving time ends earlier in the year than it starts.
        let isDaylight = start.month < end.month ? hasStarted && !hasEnded : hasStarted || !hasEnded
        return isDaylight ? daylight : standard
    }

    private static func skipName(_ text: inout ArraySlice<UInt8>) {
        if text.take("<") {
            text = text.drop { $0 != UInt8(ascii: ">") }.dropFirst()
        } else {
            text = text.drop { ($0 | 0x20) &- UInt8(ascii: "a") < 26 }
        }
    }

    private static func takeTime(_ text: inout ArraySlice<UInt8>) -> Int64? {
        let sign: Int64 = text.take("+") || !text.take("-") ? 1 : -1
        guard let hours = text.takeNumber(digitsMax: 3) else { return nil }
        let minutes = text.take(":") ? text.takeNumber(digitsMax: 2) ?? 0 : 0
        let seconds = text.take(":") ? text.takeNumber(digitsMax: 2) ?? 0 : 0
        return sign * (hours * 3_600 + minutes * 60 + seconds)
    }
}

internal import ConnectAPI
internal import ConnectDatabase
internal import TextFormats

/// The fields of a DATE or a DATETIME. The year, the month and the day may be zero.
struct CalendarValue {
    var year: Int64
    var month: Int64
    var day: Int64
    /// The time of day in microseconds.
    var microseconds: Int64

    init(year: Int64, month: Int64, day: Int64, microseconds: Int64 = 0) {
        (self.year, self.month, self.day, self.microseconds) = (year, month, day, microseconds)
    }

    /// Decodes the 39 bits in which MySQL stores a DATETIME without its fraction.
    init(packed: Int64, fraction: Int64) {
        let months = packed >> 22 & 0x1FFFF
        self.init(
            year: months / 13, month: months % 13, day: packed >> 17 & 31,
            microseconds: seconds(ofPackedTime: packed & 0x1FFFF) * 1_000_000 + fraction)
    }

    /// Parses text such as `2020-01-02` or `2020-01-02 03:04:05.6`. The text `0` is the zero date.
    init?(_ text: ArraySlice<UInt8>) {
        var scanner = TextScanner(text.elementsEqual("0".utf8) ? Array("0-0-0".utf8)[...] : text)
        guard let year = scanner.number(digitsMax: 4), scanner.skip("-"),
            let month = scanner.number(digitsMax: 2),
            scanner.skip("-"), let day = scanner.number(digitsMax: 2),
            let time = scanner.skip(" ") || scanner.skip("T") ? scanner.readDuration() : 0
        else { return nil }
        self.init(year: year, month: month, day: day, microseconds: time)
    }

    var isZero: Bool { year == 0 || month == 0 || day == 0 }

    /// True if the day exists in the calendar. With `ALLOW_INVALID_DATES`, the server also stores February 30.
    var isValidDay: Bool {
        guard !isZero, month <= 12 else { return false }
        guard day > 28 else { return true }
        let nextMonth = CivilDate(year: year + month / 12, month: month % 12 + 1, day: 1)
        return CivilDate(year: year, month: month, day: day).daysSince1970 < nextMonth.daysSince1970
    }

    /// The value as a timestamp in UTC, or nil if the month is invalid.
    var timestamp: SQLDateTime? {
        guard (1...12).contains(month) else { return nil }
        return SQLDateTime(
            days: CivilDate(year: year, month: month, day: day).daysSince1970,
            microseconds: microseconds)
    }
}

extension CalendarValue {
    /// Returns the text that the server shows, even for an invalid date.
    ///
    /// - Parameter digits: The number of fractional digits of the time, or nil to omit the time.
    func text(digits: Int?) -> String {
        "\(padded(year, to: 4))-\(padded(month, to: 2))-\(padded(day, to: 2))"
            + (digits.map { " " + durationText(microseconds, digits: $0) } ?? "")
    }
}

/// Returns the text of a TIME, such as `-838:59:59.5`.
func durationText(_ microseconds: Int64, digits: Int) -> String {
    let (hours, rest) = abs(microseconds).quotientAndRemainder(dividingBy: 3_600_000_000)
    let minutes = SQLDateTime(microseconds: rest).sqlText(
        hasDate: false, hasTime: true, digits: digits)
    return (microseconds < 0 ? "-" : "") + padded(hours, to: 2) + minutes.dropFirst(2)
}

private func padded(_ number: Int64, to width: Int) -> String {
    String(repeating: "0", count: max(width - String(number).count, 0)) + String(number)
}

/// Returns the seconds of a time whose hours, minutes and seconds have 10, 6 and 6 bits.
func seconds(ofPackedTime packed: Int64) -> Int64 {
    (packed >> 12 & 0x3FF) * 3_600 + (packed >> 6 & 63) * 60 + packed & 63
}

extension TextScanner {
    /// Reads a TIME such as `-838:59:59.5`, and returns its microseconds.
    mutating func readDuration() -> Int64? {
        let sign: Int64 = skip("-") ? -1 : 1
        guard let hours = number(digitsMax: 3), skip(":"), let minutes = number(digitsMax: 2),
            let seconds = skip(":") ? number(digitsMax: 2) : 0
        else { return nil }
        return sign * ((hours * 3_600 + minutes * 60 + seconds) * 1_000_000 + fraction())
    }
}

/// The decoders of the numeric and temporal formats of rows events.
extension BinlogCursor {
    private static let powersOfTen: [UInt64] = [
        1, 10, 100, 1_000, 10_000, 100_000, 1_000_000, 10_000_000, 100_000_000, 1_000_000_000,
    ]

    /// Reads a signed little-endian integer of 1 to 8 bytes.
    @inline(__always)
    mutating func signedInteger(_ count: Int) throws(UndecodableEvent) -> Int64 {
        (Int64(bitPattern: try littleEndian(count)) &<< (64 - 8 * count)) &>> (64 - 8 * count)
    }

    /// Reads a fraction of a second as microseconds. Each byte of the fraction holds two digits.
    mutating func fraction(digits: Int) throws(UndecodableEvent) -> Int64 {
        let size = (digits + 1) / 2
        return Int64(try bigEndian(size) * Self.powersOfTen[6 - 2 * size])
    }

    /// Reads a TIME as microseconds. The time and its fraction form one big-endian number, which is stored with a bias.
    mutating func time(digits: Int) throws(UndecodableEvent) -> Int64 {
        let size = (digits + 1) / 2
        let signed = Int64(try bigEndian(3 + size)) - 0x80_0000 << (8 * size)
        let fraction = (abs(signed) & (1 << (8 * size) - 1)) * Int64(Self.powersOfTen[6 - 2 * size])
        return signed.signum()
            * (seconds(ofPackedTime: abs(signed) >> (8 * size)) * 1_000_000 + fraction)
    }

    /// Reads a DECIMAL, which consists of big-endian groups of up to nine digits. The first bit is set in a positive
    /// number, and a negative number has all bits inverted.
    mutating func decimal(precision: Int, scale: Int) throws(UndecodableEvent) -> BigDecimal {
        guard !isAtEnd, scale <= precision else { throw .malformed }
        let (isNegative, start, fitsInteger) = (bytes[index] < 0x80, index, precision <= 18)
        var (small, text, digitsLeft) = (UInt64(0), [UInt8](), precision)
        while digitsLeft > 0 {
            // The incomplete groups are the first group of the integer part and the last group of the fraction.
            let digits = digitsLeft > scale ? (digitsLeft - scale - 1) % 9 + 1 : min(digitsLeft, 9)
            let size = ColumnStorage.size(ofDigits: digits)
            let signBit: UInt64 = index == start ? 1 << UInt64(8 * size - 1) : 0
            let group = try bigEndian(size) ^ signBit ^ (isNegative ? 1 << UInt64(8 * size) - 1 : 0)
            guard group < Self.powersOfTen[digits] else { throw .malformed }
            if fitsInteger {
                small = small * Self.powersOfTen[digits] + group
            } else {
                text.append(decimal: group, width: digits)
            }
            digitsLeft -= digits
        }
        if fitsInteger {
            return BigDecimal(
                unscaled: isNegative ? -Int64(small) : Int64(small), scale: Int32(scale))
        }
        text.insert(UInt8(ascii: "."), at: precision - scale)
        guard let number = BigDecimal(utf8: (isNegative ? [UInt8(ascii: "-")] : []) + text) else {
            throw .malformed
        }
        return number
    }
}

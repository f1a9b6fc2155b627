internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase

/// Debezium's schema for one column, and the conversion of the column's values from the binlog and from query results.
///
/// Each conversion returns nil if the schema cannot represent the value.
final class ColumnConverter {
    /// The kinds of column values for which the converter returns Debezium's substitute. The raw value describes the
    /// column's value.
    enum Alteration: String {
        case date = "a zero date or an invalid date"
        case time = "a time outside of one day"
        case year = "a year below 100"
        case boolean = "a number other than 0 and 1"
        case unsignedBigint = "a number above the range of a signed BIGINT"
        case character = "a character that Unicode lacks"
        case label = "a label whose question mark may stand for an emoji"

        var remedy: String {
            switch self {
            case .date: "Correct the dates, or exclude the column."
            case .time, .character: "Correct the values, or exclude the column."
            case .label: "Set binlog_row_metadata=FULL."
            case .year: "Remove the setting enable.time.adjuster."
            case .boolean: "Change the column's type to TINYINT."
            case .unsignedBigint: "Set bigint.unsigned.handling.mode=precise."
            }
        }
    }

    private(set) var schema = Schema.string
    /// The kind of value that the converter has replaced with a substitute, or nil if the converter has replaced no
    /// value since the caller last reset this property.
    var alteration: Alteration?
    /// A function that returns the exact text of the label at an index, or nil if that text is unknown. The function is
    /// set if the labels with a question mark may be inexact.
    var lookUpLabel: ((Int) throws -> String?)?

    /// True if dates and times are text, and if a BOOLEAN is a number (`WidenedColumns`).
    let isWidened: Bool

    private let kind: ColumnKind
    private let isUnsigned: Bool
    private let isOptional: Bool
    /// The column's length, which is the number of fractional digits in a temporal type.
    private let length: Int
    private let scale: Int32
    private var labels: [String]
    private var confirmedLabels: Set<Int> = []
    private let text: TextDecoder
    private let temporal: TemporalFormat
    private let decimalMode: DecimalMode
    private let binaryMode: BinaryMode
    private let adjustsYears: Bool
    private let requiresTimeOfDay: Bool
    /// The physical type of `schema`.
    private var target = Schema.Kind.string

    init(
        _ column: ColumnDefinition, settings: MySQLSettings, characterSets: CharacterSets,
        isWidened: Bool = false
    ) {
        (self.isWidened, requiresTimeOfDay) = (isWidened, settings.common.copiesTables)
        (kind, isUnsigned, isOptional, labels) = (
            column.kind, column.isUnsigned, column.isOptional, column.labels
        )
        (length, scale) = (column.length ?? 0, Int32(min(max(column.scale ?? 0, 0), 255)))
        text = characterSets.decoder(of: column.characterSet)
        temporal = TemporalFormat(
            settings[MySQLKeys.timeMode], digits: length, isTimeOfDay: kind == .time)
        (decimalMode, binaryMode) = (
            settings[CaptureKeys.decimalMode], settings[CaptureKeys.binaryMode]
        )
        adjustsYears = settings[MySQLKeys.adjustsYears]
        schema = requiredSchema(of: column, settings: settings)
        target = schema.kind
        let defaultValue = column.defaultText.flatMap(value(ofDefault:)) ?? .null
        alteration = nil
        schema = schema.modified {
            ($0.isOptional, $0.defaultValue) = (column.isOptional, defaultValue)
        }
    }

    private func requiredSchema(of column: ColumnDefinition, settings: MySQLSettings) -> Schema {
        let allowed = labels.map { $0.flatMap { $0 == "," ? ["\\", $0] : [$0] } }.map { String($0) }
            .joined(separator: ",")
        if isWidened { return kind == .boolean ? .int16 : .string }
        switch kind {
        case .integer(let bytes):
            if bytes == 8, isUnsigned, settings.unsignedBigintMode == .precise {
                return .decimal(precision: 20, scale: 0)
            }
            let bits = 8 * bytes + (isUnsigned ? 1 : 0)
            return bits <= 16 ? .int16 : bits <= 32 ? .int32 : .int64
        case .boolean: return .boolean
        case .float: return column.scale == nil && length <= 24 ? .float32 : .float64
        case .double:
            return column.type == "REAL" && settings[MySQLKeys.realMode] == .float
                ? .float32 : .float64
        case .decimal:
            return decimalMode == .precise
                ? .decimal(precision: length, scale: scale)
                : decimalMode == .double ? .float64 : .string
        case .bit: return length > 1 ? .bits(length: length) : .boolean
        case .year: return .debeziumSchema(.int32, "time.Year")
        case .date: return temporal.dateSchema
        case .time: return temporal.timeSchema
        case .datetime: return temporal.timestampSchema
        case .timestamp: return .debeziumSchema(.string, "time.ZonedTimestamp")
        case .char, .varchar, .text, .uuid, .inet4, .inet6: return .string
        case .binary, .varbinary, .blob: return binaryMode.schema
        case .enumeration: return .debeziumEnum(allowed: allowed)
        case .set:
            return Schema.debeziumSchema(.string, "data.EnumSet").modified {
                $0.setParameter("allowed", allowed)
            }
        case .json: return .debeziumSchema(.string, "data.Json")
        case .point: return .point
        case .geometry: return .geometry
        case .vector: return .vector("FloatVector", of: .float32)
        }
    }

    /// Reads a value of `size` bytes from a rows event.
    func read(_ storage: ColumnStorage, size: Int, from row: inout BinlogCursor) throws -> Value? {
        switch storage {
        case .integer:
            return value(
                ofInteger: isUnsigned
                    ? Int64(bitPattern: try row.littleEndian(size)) : try row.signedInteger(size))
        case .float:
            return value(ofDouble: Double(Float(bitPattern: UInt32(try row.littleEndian(4)))))
        case .double: return value(ofDouble: Double(bitPattern: try row.littleEndian(8)))
        case .decimal(let precision, let scale):
            return value(of: try row.decimal(precision: precision, scale: scale))
        case .year:
            let stored = Int32(try row.integer(1))
            return value(ofYear: stored == 0 ? 0 : 1_900 + stored)
        case .date:
            let packed = Int64(try row.integer(3))
            return value(
                of: CalendarValue(year: packed >> 9, month: packed >> 5 & 15, day: packed & 31))
        case .time(let digits): return value(ofDuration: try row.time(digits: digits))
        case .datetime(let digits):
            return value(
                of: CalendarValue(
                    packed: Int64(try row.bigEndian(5)), fraction: try row.fraction(digits: digits))
            )
        case .timestamp(let digits):
            return value(
                ofInstant: try Int64(row.bigEndian(4)) * 1_000_000 + row.fraction(digits: digits))
        case .oldTimestamp: return value(ofInstant: Int64(try row.integer(4)) * 1_000_000)
        case .oldTime:
            return value(ofDuration: Self.microseconds(ofDigits: try row.signedInteger(3)))
        case .oldDatetime:
            let (date, time) = (try row.signedInteger(8) & (1 << 47 - 1)).quotientAndRemainder(
                dividingBy: 1_000_000)
            return value(
                of: CalendarValue(
                    year: date / 10_000, month: date / 100 % 100, day: date % 100,
                    microseconds: Self.microseconds(ofDigits: time)))
        case .enumeration:
            // The index 0 represents the empty string that the server stores for an invalid value.
            let index = try row.littleEndian(size)
            guard index <= labels.count else { return nil }
            return .string(index == 0 ? "" : try label(at: Int(index) - 1))
        case .set:
            let bits = try row.littleEndian(size)
            guard bits >> labels.count == 0 else { return nil }
            return .string(try joinedLabels(ofSet: bits))
        case .json: return .string(try JSONText(binary: row.section(size)).string)
        case .fixedString, .string, .blob, .bit, .geometry, .vector:
            let bytes = try row.slice(size)
            let isText = kind == .varchar || kind == .char || kind == .text || kind == .json
            return isText ? value(ofDecoded: try text.decode(bytes)) : value(ofBytes: bytes)
        }
    }

    /// Converts a value of a query's result. The session must use UTC and utf8mb4.
    ///
    /// - Parameter hasBinaryJSON: True for MySQL. MariaDB stores JSON as the text that the client has sent.
    func value(ofText text: ArraySlice<UInt8>, hasBinaryJSON: Bool) -> Value? {
        switch kind {
        case .integer, .boolean:
            return (text.integer ?? UInt64(text.string).map(Int64.init(bitPattern:))).flatMap(
                value(ofInteger:))
        case .float, .double: return Double(text.string).map(value(ofDouble:))
        case .decimal: return BigDecimal(utf8: text)?.rescaled(to: scale).flatMap(value(of:))
        case .year: return text.integer.map { value(ofYear: Int32(clamping: $0)) }
        case .date, .datetime: return CalendarValue(text).flatMap(value(of:))
        case .timestamp:
            return CalendarValue(text).flatMap { $0.isZero ? 0 : $0.timestamp?.epochMicroseconds }
                .map(value(ofInstant:))
        case .time:
            var scanner = TextScanner(text)
            return scanner.readDuration().flatMap(value(ofDuration:))
        case .json: return .string(hasBinaryJSON ? JSONText(serverText: text).string : text.string)
        case .char, .varchar, .text, .enumeration, .set, .uuid, .inet4, .inet6:
            return value(ofDecoded: self.text.decodeUTF8(text))
        case .bit, .binary, .varbinary, .blob, .point, .geometry, .vector:
            return value(ofBytes: text)
        }
    }

    /// True if a query may return question marks in place of some characters of the column.
    var mayLoseCharacters: Bool {
        [.char, .varchar, .text].contains(kind) && text.mayLoseCharacters
    }

    @inline(__always)
    private func value(ofDecoded string: String) -> Value {
        if text.hasReplacedCharacter { alteration = .character }
        return .string(string)
    }

    private func label(at index: Int) throws -> String {
        guard let lookUpLabel, !confirmedLabels.contains(index) else { return labels[index] }
        guard let exact = labels[index].contains("?") ? try lookUpLabel(index) : labels[index]
        else {
            alteration = .label
            return labels[index]
        }
        labels[index] = exact
        confirmedLabels.insert(index)
        return exact
    }

    /// Returns the labels of a SET whose bits are set, separated by commas.
    private func joinedLabels(ofSet bits: UInt64) throws -> String {
        var (joined, rest) = ("", bits)
        while rest != 0 {
            if rest != bits { joined += "," }
            joined += try label(at: rest.trailingZeroBitCount)
            rest &= rest - 1
        }
        return joined
    }

    private func value(ofDefault text: String) -> Value? {
        guard kind == .bit else {
            return target == .struct || target == .array
                ? nil : value(ofText: Array(text.utf8)[...], hasBinaryJSON: false)
        }
        var bytes: [UInt8] = []
        bytes.append(
            littleEndian: UInt64(text, radix: 2) ?? 0, count: min(max(length + 7, 8) / 8, 8))
        return value(ofBytes: Array(bytes.reversed())[...])
    }

    /// Converts an integer. The bits of a BIGINT UNSIGNED are passed as a signed number.
    @inline(__always)
    private func value(ofInteger number: Int64) -> Value? {
        if target == .int64 {
            if isUnsigned, number < 0 { alteration = .unsignedBigint }
            return .int64(number)
        }
        if target == .int32 { return Int32(exactly: number).map { .int32($0) } }
        if target == .int16 { return Int16(exactly: number).map { .int16($0) } }
        if target == .boolean {
            if number != 0, number != 1 { alteration = .boolean }
            return .boolean(number != 0)
        }
        return
            (number < 0
            ? BigDecimal(String(UInt64(bitPattern: number))) : BigDecimal(unscaled: number)).map {
                .decimal($0)
            }
    }

    /// Converts a YEAR. Debezium reports the year 0000 as 1900, because the binlog stores it as 0 years after 1900.
    private func value(ofYear year: Int32) -> Value {
        guard year == 0, adjustsYears else { return .int32(year) }
        alteration = .year
        return .int32(1_900)
    }

    private func value(ofDouble number: Double) -> Value {
        target == .float32 ? .float32(Float(number)) : .float64(number)
    }

    private func value(of number: BigDecimal) -> Value? {
        switch decimalMode {
        case .precise: number.scale == scale ? .decimal(number) : nil
        case .double: .float64(number.double)
        case .string: .string(number.plainText)
        }
    }

    /// Converts a DATE or a DATETIME. As in Debezium, a zero date is null, or 1970-01-01 in a NOT NULL column.
    private func value(of calendar: CalendarValue) -> Value? {
        guard !isWidened else {
            return .string(calendar.text(digits: kind == .date ? nil : length))
        }
        if adjustsYears, calendar.year < 100 { alteration = .year }
        if !calendar.isValidDay { alteration = .date }
        if calendar.isZero, isOptional { return .null }
        var calendar = calendar
        if adjustsYears, (1...99).contains(calendar.year) {
            calendar.year += calendar.year < 70 ? 2_000 : 1_900
        }
        guard let time = calendar.isZero ? SQLDateTime() : calendar.timestamp else { return nil }
        return kind == .date ? temporal.value(ofDate: time) : temporal.value(ofTimestamp: time)
    }

    /// Converts a TIMESTAMP from microseconds since 1970. The value 0 is the zero date.
    private func value(ofInstant microseconds: Int64) -> Value {
        guard !isWidened else {
            return .string(
                microseconds == 0
                    ? CalendarValue(year: 0, month: 0, day: 0).text(digits: length)
                    : SQLDateTime(microseconds: microseconds).sqlText(
                        hasDate: true, hasTime: true, digits: length))
        }
        if microseconds == 0 { alteration = .date }
        if microseconds == 0, isOptional { return .null }
        return TemporalFormat.isoValue(of: SQLDateTime(microseconds: microseconds), digits: length)
    }

    private func value(ofDuration microseconds: Int64) -> Value? {
        guard !isWidened else { return .string(durationText(microseconds, digits: length)) }
        let isTimeOfDay = (0..<SQLDateTime.microsecondsPerDay).contains(microseconds)
        if !isTimeOfDay, requiresTimeOfDay { alteration = .time }
        guard isTimeOfDay || temporal == .microseconds || temporal == .nanoseconds else {
            return nil
        }
        return temporal.value(ofTime: SQLDateTime(microseconds: microseconds))
    }

    /// Converts a value that is not text. The binlog omits the trailing zero bytes of a type with a fixed size.
    private func value(ofBytes bytes: ArraySlice<UInt8>) -> Value? {
        func padded(to size: Int) -> [UInt8] {
            var result = [UInt8](repeating: 0, count: max(min(size, 255), bytes.count))
            result.replaceSubrange(0..<bytes.count, with: bytes)
            return result
        }
        if kind == .bit {
            return target == .boolean
                ? .boolean(bytes.contains { $0 != 0 }) : .bytes(bytes.reversed())
        }
        if kind == .point || kind == .geometry { return value(ofShape: bytes) }
        if kind == .uuid { return .string(GTID.uuidText(padded(to: 16))) }
        if kind == .inet4 {
            return .string(padded(to: 4).map { String($0) }.joined(separator: "."))
        }
        if kind == .inet6 { return .string(Self.text(ofIPv6: padded(to: 16))) }
        guard kind == .vector else {
            return binaryMode.connectValue(kind == .binary ? padded(to: length) : Array(bytes))
        }
        let starts = stride(from: bytes.startIndex, through: bytes.endIndex - 4, by: 4)
        return .array(
            starts.map { .float32(Float(bitPattern: Self.littleEndian(bytes[$0..<$0 + 4]))) })
    }

    /// Converts a spatial value, which consists of an SRID and the well-known binary format (WKB).
    private func value(ofShape bytes: ArraySlice<UInt8>) -> Value? {
        let (srid, wkb): (Int32, [UInt8]) = (
            Self.littleEndian(bytes.prefix(4)), Array(bytes.dropFirst(4))
        )
        var values: [Value] = [.bytes(wkb), srid == 0 ? .null : .int32(srid)]
        if kind == .point {
            guard wkb.count == 21, wkb[0] == 1 else { return nil }
            values.insert(
                contentsOf: [5, 13].map {
                    .float64(Double(bitPattern: Self.littleEndian(wkb[$0..<$0 + 8])))
                }, at: 0)
        }
        return .struct(Struct(schema, values: values))
    }

    private static func littleEndian<Number: FixedWidthInteger>(_ bytes: ArraySlice<UInt8>)
        -> Number
    {
        bytes.reversed().reduce(0) { $0 &<< 8 | Number(truncatingIfNeeded: $1) }
    }

    /// Converts a time whose decimal digits are HHMMSS.
    private static func microseconds(ofDigits digits: Int64) -> Int64 {
        (digits / 10_000 * 3_600 + digits / 100 % 100 * 60 + digits % 100) * 1_000_000
    }

    /// Formats an IPv6 address as MariaDB does. The longest run of zero groups becomes `::`. If several runs have that
    /// length, the first run is replaced.
    private static func text(ofIPv6 bytes: [UInt8]) -> String {
        let groups = (0..<8).map { Int(bytes[2 * $0]) << 8 | Int(bytes[2 * $0 + 1]) }
        let runs = groups.indices.map { start in
            start..<start + groups[start...].prefix { $0 == 0 }.count
        }
        let gap = runs.first { run in runs.allSatisfy { $0.count <= run.count } } ?? 0..<0
        func text(_ groups: ArraySlice<Int>) -> String {
            groups.map { String($0, radix: 16) }.joined(separator: ":")
        }
        if gap == 0..<6 || (gap == 0..<5 && groups[5] == 0xFFFF) {
            return (gap.count == 6 ? "::" : "::ffff:")
                + bytes[12..<16].map { String($0) }.joined(separator: ".")
        }
        return gap.isEmpty
            ? text(groups[...])
            : text(groups[..<gap.lowerBound]) + "::" + text(groups[gap.upperBound...])
    }
}

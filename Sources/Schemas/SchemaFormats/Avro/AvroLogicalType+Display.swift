internal import Model
internal import TextFormats

extension AvroLogicalType {
    /// Returns `value` in a human-readable form: a decimal as a number, and a date, a time or a duration in ISO 8601
    /// format.
    ///
    /// - Returns: Nil if the value is outside the range of its type. The caller then shows the underlying value.
    func displayValue(_ value: AvroValue) -> JSONValue? {
        switch (self, value) {
        case (.decimal(_, let scale), .bytes(let bytes)):
            DecimalText.text(unscaled: bytes, scale: scale).flatMap(JSONNumber.init(text:))
                .map(JSONValue.number)
        case (.uuid, .bytes(let bytes)): .string(SchemaIdentifier.uuidText(bytes))
        case (.date, .int(let days)):
            .string(
                String(
                    Self.formatDateAndTime(Int64(days) * 86_400_000, .millis).prefix { $0 != "T" }))
        case (.time(let unit), .int(let time)): Self.formatTimeOfDay(Int64(time), unit)
        case (.time(let unit), .long(let time)): Self.formatTimeOfDay(time, unit)
        case (.timestamp(let unit), .long(let time)):
            .string(Self.formatDateAndTime(time, unit) + "Z")
        case (.localTimestamp(let unit), .long(let time)):
            .string(Self.formatDateAndTime(time, unit))
        case (.duration, .bytes(let bytes)) where bytes.count == 12:
            .string(Self.formatDuration(bytes))
        default: nil
        }
    }

    /// Formats a time since 1970 without a time zone, and with all digits of its unit.
    private static func formatDateAndTime(_ time: Int64, _ unit: Unit) -> String {
        var (milliseconds, rest) = time.quotientAndRemainder(dividingBy: unit.perMillisecond)
        if rest < 0 { (milliseconds, rest) = (milliseconds - 1, rest + unit.perMillisecond) }
        // Adding a power of ten and dropping its leading digit pads the remainder with zeros.
        return String(Timestamp(milliseconds).iso8601.dropLast())
            + String(unit.perMillisecond + rest).dropFirst()
    }

    private static func formatTimeOfDay(_ time: Int64, _ unit: Unit) -> JSONValue? {
        guard (0..<86_400_000 * unit.perMillisecond).contains(time) else { return nil }
        return .string(String(formatDateAndTime(time, unit).drop { $0 != "T" }.dropFirst()))
    }

    private static func formatDuration(_ bytes: [UInt8]) -> String {
        let parts = [0, 4, 8].map { start in
            bytes[start..<start + 4].reversed().reduce(Int64(0)) { $0 << 8 | Int64($1) }
        }
        let fraction = String(1_000 + parts[2] % 1_000).dropFirst()
        return "P\(parts[0])M\(parts[1])DT\(parts[2] / 1_000).\(fraction)S"
    }
}

extension AvroLogicalType.Unit {
    fileprivate var perMillisecond: Int64 {
        switch self {
        case .millis: 1
        case .micros: 1_000
        case .nanos: 1_000_000
        }
    }
}

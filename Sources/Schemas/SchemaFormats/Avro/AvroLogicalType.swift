internal import TextFormats

/// An annotation that gives a primitive or fixed type a further meaning. The annotation does not change the encoding.
public enum AvroLogicalType: Hashable, Sendable {
    /// The unit of a time or a timestamp. The raw value is the suffix of the logical type's name.
    public enum Unit: String, Hashable, Sendable, CaseIterable {
        /// Milliseconds, microseconds or nanoseconds.
        case millis, micros, nanos
    }

    /// A big-endian two's complement integer, divided by ten to the power of `scale`.
    case decimal(precision: Int, scale: Int)
    /// A UUID, as text or as 16 bytes.
    case uuid
    /// Days since the Unix epoch.
    case date
    /// The time since midnight.
    case time(Unit)
    /// The time since the Unix epoch.
    case timestamp(Unit)
    /// The time since 1970-01-01T00:00 in an unspecified time zone.
    case localTimestamp(Unit)
    /// Months, days and milliseconds, as three little-endian 32-bit integers.
    case duration

    /// Returns nil for an unknown or invalid annotation, which the specification requires readers to ignore.
    init?(of type: AvroType) {
        guard let name = type.property("logicalType")?.string else { return nil }
        switch (name, type.kind) {
        case ("decimal", .bytes), ("decimal", .fixed):
            guard let decimal = Self.parseDecimalType(of: type) else { return nil }
            self = decimal
        case ("uuid", .string), ("uuid", .fixed(size: 16)): self = .uuid
        case ("date", .int): self = .date
        case ("time-millis", .int): self = .time(.millis)
        case ("time-micros", .long): self = .time(.micros)
        case ("duration", .fixed(size: 12)): self = .duration
        case (_, .long):
            let timestamps = Unit.allCases.flatMap { [Self.timestamp($0), .localTimestamp($0)] }
            guard let timestamp = timestamps.first(where: { $0.name == name }) else { return nil }
            self = timestamp
        default: return nil
        }
    }

    private static func parseDecimalType(of type: AvroType) -> Self? {
        func parseInteger(_ json: JSONValue?) -> Int? {
            json?.number.flatMap { Int32($0.text) }.map(Int.init)
        }
        guard let precision = parseInteger(type.property("precision")), precision > 0,
            let scale = type.property("scale") == nil ? 0 : parseInteger(type.property("scale")),
            (0...precision).contains(scale)
        else { return nil }
        if case .fixed(let size) = type.kind {
            let digitsPerBit = 0.301_029_995_663_981_2
            guard precision <= Int(Double(8 * size - 1) * digitsPerBit) else { return nil }
        }
        return .decimal(precision: precision, scale: scale)
    }

    /// The value of the attribute `logicalType`.
    public var name: String {
        switch self {
        case .decimal: "decimal"
        case .uuid: "uuid"
        case .date: "date"
        case .time(let unit): "time-\(unit)"
        case .timestamp(let unit): "timestamp-\(unit)"
        case .localTimestamp(let unit): "local-timestamp-\(unit)"
        case .duration: "duration"
        }
    }

    /// Returns true if a number that was written as `writer` has another meaning when it is read as this type.
    func changesMeaningOfValues(_ writer: Self) -> Bool {
        if case .decimal(_, let scale) = self, case .decimal(_, let writerScale) = writer {
            return scale != writerScale
        }
        return name != writer.name
    }
}

internal import ConnectAPI
internal import ConnectCapture

/// A type from `pg_type`, with domains resolved to their base type.
final class PostgresType: Sendable {
    let name: String
    /// The type modifier that a domain applies to its base type, or -1 if there is no modifier.
    let modifier: Int32
    let element: PostgresType?
    /// The labels of an enum, separated by commas.
    let labels: String?

    init(name: String, modifier: Int32 = -1, element: PostgresType? = nil, labels: String? = nil) {
        self.name = name
        self.modifier = modifier
        self.element = element
        self.labels = labels
    }
}

/// Debezium's mapping from PostgreSQL types to Connect schemas.
struct TypeMapper {
    typealias Mapping = (schema: Schema, decoder: ValueDecoder)

    private static let plainStrings: Set<String> = [
        "text", "varchar", "bpchar", "char", "name", "citext", "isbn", "inet", "cidr", "macaddr",
        "macaddr8",
        "int4range", "int8range", "numrange", "daterange", "tsrange", "tstzrange",
    ]
    private static let namedStrings = [
        "json": "Json", "jsonb": "Json", "xml": "Xml", "uuid": "Uuid", "ltree": "Ltree",
        "tsvector": "Tsvector",
    ]
    /// Debezium treats arrays of these types as unknown.
    private static let unmappedElements: Set<String> = [
        "money", "name", "interval", "bit", "varbit", "xml", "point",
    ]

    private let settings: PostgresSettings
    /// The number of fractional digits that the type `money` has in the database's locale.
    private let moneyScale: Int32

    init(_ settings: PostgresSettings, moneyScale: Int32) {
        self.settings = settings
        self.moneyScale = moneyScale
    }

    /// Returns the required schema and the decoder of a column, or nil if events omit columns of its type.
    ///
    /// - Parameter isMultidimensional: True if the column is declared as an array of several dimensions.
    func map(_ type: PostgresType, modifier: Int32, isMultidimensional: Bool = false) -> Mapping? {
        let known = knownTypeMapping(type, modifier: modifier)
        guard let includesUnknown = settings[PostgresKeys.includesUnknownTypes] else {
            // Debezium's schemas cannot hold the length of a bit string or the shape of an array.
            guard let known, type.name != "varbit", !isMultidimensional else {
                return (.string, .string)
            }
            return known
        }
        let mode = settings[CaptureKeys.binaryMode]
        return known ?? (includesUnknown ? (mode.schema, .unknown(mode)) : nil)
    }

    /// Decodes the precision and the scale from the type modifier of a `numeric` column, or returns nil if it has none.
    static func precisionAndScale(_ modifier: Int32) -> (precision: Int32, scale: Int32)? {
        modifier < 4 ? nil : ((modifier - 4) >> 16, (((modifier - 4) & 0x7FF) ^ 0x400) - 0x400)
    }

    private func knownTypeMapping(_ type: PostgresType, modifier columnModifier: Int32) -> Mapping?
    {
        let modifier = columnModifier >= 0 ? columnModifier : type.modifier
        if let element = type.element {
            guard !Self.unmappedElements.contains(element.name),
                let mapping = knownTypeMapping(element, modifier: modifier)
            else { return nil }
            return (
                .array(of: mapping.schema.optional()),
                .array(mapping.decoder, dropsBounds: !settings.stopsTables)
            )
        }
        if let labels = type.labels { return (.debeziumEnum(allowed: labels), .string) }
        if Self.plainStrings.contains(type.name) { return (.string, .string) }
        if let name = Self.namedStrings[type.name] {
            return (.debeziumSchema(.string, "data.\(name)"), .string)
        }
        if let known = ExtensionType(rawValue: type.name) {
            return (known.schema, .extended(known))
        }
        switch type.name {
        case "bool": return (.boolean, .boolean)
        case "int2": return (.int16, .int16)
        case "int4": return (.int32, .int32)
        case "int8", "oid": return (.int64, .int64)
        case "float4": return (.float32, .float32)
        case "float8": return (.float64, .float64)
        case "bytea":
            return (
                settings[CaptureKeys.binaryMode].schema, .bytea(settings[CaptureKeys.binaryMode])
            )
        case "numeric": return numericMapping(modifier)
        case "money": return moneyMapping()
        case "point": return (.point, .point)
        case "bit", "varbit":
            guard modifier != 1 else { return (.boolean, .boolean) }
            return (.bits(length: Int(modifier < 0 ? .max : modifier)), .bits)
        case "hstore":
            let isMap = settings[PostgresKeys.hstoreMode] == .map
            let schema: Schema =
                isMap
                ? .map(keys: .string, values: .optionalString)
                : .debeziumSchema(.string, "data.Json")
            return (schema, .hstore(asMap: isMap))
        default:
            let mapping = temporalMapping(type.name, digits: modifier < 0 ? 6 : Int(modifier))
            guard settings.copiesTables, !["timetz", "interval"].contains(type.name) else {
                return mapping
            }
            return mapping.map { ($0.schema, .ordinary($0.decoder)) }
        }
    }

    private func numericMapping(_ modifier: Int32) -> Mapping {
        switch settings[CaptureKeys.decimalMode] {
        case .double: return (.float64, .float64)
        case .string: return (.string, .decimalText)
        case .precise:
            guard let (precision, scale) = Self.precisionAndScale(modifier) else {
                return (.variableScaleDecimal, .variableScaleDecimal)
            }
            return (.decimal(precision: Int(precision), scale: scale), .decimal(scale: scale))
        }
    }

    private func moneyMapping() -> Mapping {
        let (mode, scale) = (
            settings[CaptureKeys.decimalMode], Int32(settings[PostgresKeys.moneyDigits])
        )
        let schema: Schema =
            mode == .precise ? .decimal(scale: scale) : mode == .double ? .float64 : .string
        return (schema, .money(mode, localeScale: moneyScale, scale: scale))
    }

    private func temporalMapping(_ name: String, digits: Int) -> Mapping? {
        let unit = TemporalFormat(
            settings[PostgresKeys.timeMode], digits: digits, isTimeOfDay: name == "time")
        switch name {
        case "date": return (unit.dateSchema, .date(unit))
        case "time": return (unit.timeSchema, .time(unit))
        case "timestamp": return (unit.timestampSchema, .timestamp(unit))
        case "timestamptz":
            return (
                .debeziumSchema(.string, "time.ZonedTimestamp"), .zonedTimestamp(digits: digits)
            )
        case "timetz":
            return (
                .debeziumSchema(.string, "time.ZonedTime"),
                settings.stopsTables ? .timeWithOffset : .zonedTime
            )
        case "interval":
            let isText = settings[PostgresKeys.intervalMode] == .string
            let schema: Schema =
                isText
                ? .debeziumSchema(.string, "time.Interval")
                : .debeziumSchema(.int64, "time.MicroDuration")
            return (schema, .interval(asText: isText))
        default: return nil
        }
    }
}

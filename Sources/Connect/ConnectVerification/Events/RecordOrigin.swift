internal import ConnectAPI

/// The fields and headers that identify the origin of a table's records: the connector, the database and the table. A
/// verification uses these values to distinguish the table's records from other records in the same topic.
struct RecordOrigin {
    enum Part { case connector, database, table }

    private enum Location {
        case header(String)
        case field(path: [String])

        func value(in record: ConnectRecord) -> Value {
            switch self {
            case .header(let name): record.headers.last { $0.key == name }?.value.value ?? .null
            case .field(let path): record.value.value[path: path] ?? .null
            }
        }
    }

    private var names: [(part: Part, location: Location, value: Value)] = []

    /// Finds the fields and headers that identify a record's origin: its connector, its database or its table.
    ///
    /// A field or header identifies the origin if it meets two conditions:
    ///
    /// - It has the same value in all sample records of this table.
    /// - It has a different value in a sample record with another origin.
    init(_ samples: SampleRecords) {
        let (create, others) = (samples.original.create, [samples.withOtherRow.create])
        let locations =
            create.headers.map { Location.header($0.key) }
            + Self.scalarPaths(in: create.value.value).map(Location.field)
        for location in locations {
            let value = location.value(in: create)
            guard (samples.writes + others).allSatisfy({ location.value(in: $0) == value }) else {
                continue
            }
            for (part, record) in samples.otherOrigins where location.value(in: record) != value {
                names.append((part, location, value))
            }
        }
    }

    /// Compares the connector name, the database name and the table name in `record` with the expected names. The
    /// record does not have to contain all three names.
    ///
    /// - Returns: Nil if any name differs. Otherwise, two flags that show whether the record contains the connector
    ///   name and the table name.
    func partsNamed(by record: ConnectRecord) -> (connector: Bool, table: Bool)? {
        var parts = (connector: false, table: false)
        for (part, location, expected) in names {
            let value = location.value(in: record)
            if value.isNull { continue }
            guard value == expected else { return nil }
            switch part {
            case .connector: parts.connector = true
            case .table: parts.table = true
            case .database: break
            }
        }
        return parts
    }

    private static func scalarPaths(in value: Value) -> [[String]] {
        guard let fields = value.namedFields else { return [[]] }
        return fields.flatMap { field in scalarPaths(in: field.value).map { [field.name] + $0 } }
    }
}

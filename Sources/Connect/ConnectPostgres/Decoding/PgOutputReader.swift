internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import SQLClient

/// A pgoutput Relation message, which describes a table's columns at the time of the changes that follow it.
struct Relation: Equatable {
    struct Column: Equatable {
        var name: String
        var typeID: UInt32
        var typeModifier: Int32
        var isInReplicaIdentity = false
        /// The names under which the settings have excluded or masked the column (`HiddenColumns`).
        var formerPaths: [String] = []

        func isIncluded(in table: TableName, _ settings: CaptureSettings) throws -> Bool {
            try settings.includesColumn(name, of: table, formerPaths: formerPaths)
        }
    }

    var id: UInt32
    var name: TableName
    /// True if the replica identity is the primary key.
    var hasDefaultIdentity = false
    var columns: [Column]
    /// The number of generated columns at the end of `columns` that the stream's tuples lack.
    var unpublishedCount = 0
}

/// A reader of the fields of one pgoutput message (PostgreSQL manual, "Logical Replication Message Formats").
struct PgOutputReader {
    static let malformed = ConnectError(
        .failed, "The server sent a malformed pgoutput message.",
        remedy: "Remove any option from slot.stream.params that changes the message format.")

    let bytes: [UInt8]
    private var index: Int

    init(_ bytes: [UInt8], from start: Int) {
        self.bytes = bytes
        index = start
    }

    mutating func readByte() throws -> Unicode.Scalar {
        Unicode.Scalar(bytes[try readByteRange(1).lowerBound])
    }
    mutating func readUInt32() throws -> UInt32 {
        UInt32(truncatingIfNeeded: try readInteger(size: 4))
    }
    mutating func readLSN() throws -> LSN { LSN(try readInteger(size: 8)) }

    /// Reads a timestamp as microseconds since 1970.
    mutating func readTimestamp() throws -> Int64 {
        Int64(truncatingIfNeeded: try readInteger(size: 8)) &+ 946_684_800_000_000
    }

    mutating func readString() throws -> String {
        guard let end = bytes[index...].firstIndex(of: 0) else { throw Self.malformed }
        defer { index = end + 1 }
        return bytes[index..<end].string
    }

    /// Reads a field that has a 32-bit length prefix, and returns the range of the field's contents.
    mutating func readLengthPrefixedRange() throws -> Range<Int> {
        try readByteRange(Int(readUInt32()))
    }

    mutating func read(into tuple: inout Tuple) throws {
        tuple.cells.removeAll(keepingCapacity: true)
        for _ in 0..<(try readInteger(size: 2)) {
            switch try readByte() {
            case "n": tuple.cells.append(.null)
            case "u": tuple.cells.append(.unchanged)
            case "t": tuple.cells.append(.text(try readLengthPrefixedRange()))
            default: throw Self.malformed
            }
        }
    }

    mutating func readRelation() throws -> Relation {
        var relation = try Relation(
            id: readUInt32(), name: TableName(schema: readString(), table: readString()),
            hasDefaultIdentity: readByte() == "d", columns: [])
        for _ in 0..<(try readInteger(size: 2)) {
            let flags = try readByte().value
            relation.columns.append(
                try Relation.Column(
                    name: readString(), typeID: readUInt32(),
                    typeModifier: Int32(bitPattern: readUInt32()),
                    isInReplicaIdentity: flags & 1 == 1))
        }
        return relation
    }

    private mutating func readInteger(size: Int) throws -> UInt64 {
        var value: UInt64 = 0
        for position in try readByteRange(size) { value = value << 8 | UInt64(bytes[position]) }
        return value
    }

    private mutating func readByteRange(_ count: Int) throws -> Range<Int> {
        guard count <= bytes.count - index else { throw Self.malformed }
        index += count
        return index - count..<index
    }
}

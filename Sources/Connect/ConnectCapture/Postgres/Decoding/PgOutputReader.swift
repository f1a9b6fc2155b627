internal import ConnectAPI
internal import ConnectDatabase
internal import SQLClient

/// A pgoutput Relation message, which describes a table's columns at the time of the changes that follow it.
struct Relation: Equatable {
    struct Column: Equatable {
        var name: String
        var typeID: UInt32
        var typeModifier: Int32
        var isInReplicaIdentity = false
    }

    var id: UInt32
    var name: TableName
    /// True if the replica identity is the primary key.
    var hasDefaultIdentity = false
    var columns: [Column]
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

    mutating func byte() throws -> Unicode.Scalar { Unicode.Scalar(bytes[try range(1).lowerBound]) }
    mutating func uint32() throws -> UInt32 { UInt32(truncatingIfNeeded: try integer(size: 4)) }
    mutating func lsn() throws -> LSN { LSN(try integer(size: 8)) }

    /// Reads a timestamp as microseconds since 1970.
    mutating func timestamp() throws -> Int64 {
        Int64(truncatingIfNeeded: try integer(size: 8)) &+ 946_684_800_000_000
    }

    mutating func string() throws -> String {
        guard let end = bytes[index...].firstIndex(of: 0) else { throw Self.malformed }
        defer { index = end + 1 }
        return bytes[index..<end].string
    }

    /// Reads a field that has a 32-bit length prefix, and returns the range of the field's contents.
    mutating func sizedRange() throws -> Range<Int> { try range(Int(uint32())) }

    mutating func read(into tuple: inout Tuple) throws {
        tuple.cells.removeAll(keepingCapacity: true)
        for _ in 0..<(try integer(size: 2)) {
            switch try byte() {
            case "n": tuple.cells.append(.null)
            case "u": tuple.cells.append(.unchanged)
            case "t": tuple.cells.append(.text(try sizedRange()))
            default: throw Self.malformed
            }
        }
    }

    mutating func relation() throws -> Relation {
        var relation = try Relation(
            id: uint32(), name: TableName(schema: string(), table: string()),
            hasDefaultIdentity: byte() == "d", columns: [])
        for _ in 0..<(try integer(size: 2)) {
            let flags = try byte().value
            relation.columns.append(
                try Relation.Column(
                    name: string(), typeID: uint32(), typeModifier: Int32(bitPattern: uint32()),
                    isInReplicaIdentity: flags & 1 == 1))
        }
        return relation
    }

    private mutating func integer(size: Int) throws -> UInt64 {
        var value: UInt64 = 0
        for position in try range(size) { value = value << 8 | UInt64(bytes[position]) }
        return value
    }

    private mutating func range(_ count: Int) throws -> Range<Int> {
        guard count <= bytes.count - index else { throw Self.malformed }
        index += count
        return index - count..<index
    }
}

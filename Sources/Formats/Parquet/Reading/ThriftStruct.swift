/// A struct in Thrift's compact protocol that is decoded on demand, so that a footer does not expand in memory.
struct ThriftStruct: Sendable {
    private static let depthMax = 16
    /// The highest field ID that is indexed. No struct that the reader uses has a higher one.
    private static let idMax = 31
    private static let listElementsMax = 100_000

    private let bytes: [UInt8]
    private var fields: [Int: (type: UInt8, offset: Int)] = [:]

    /// Indexes the fields of the struct at `cursor`, and advances past the struct.
    init(_ cursor: inout ByteCursor, depth: Int = 0) throws(ParquetError) {
        bytes = cursor.bytes
        var id = 0
        while case let header = try cursor.byte(), header != 0 {
            id = header >> 4 == 0 ? Int(try cursor.zigzag()) : id &+ Int(header >> 4)
            if depth == 0, (0...Self.idMax).contains(id) {
                fields[id] = (header & 15, cursor.position)
            }
            // The header of a Boolean field contains the value.
            if header & 15 > 2 { try Self.skip(header & 15, in: &cursor, depth: depth + 1) }
        }
    }

    func has(_ id: Int) -> Bool { fields[id] != nil }

    func bool(_ id: Int) -> Bool? { fields[id].map { $0.type == 1 } }

    func integer(_ id: Int) throws(ParquetError) -> Int? {
        guard var cursor = try cursor(id, types: 3...6) else { return nil }
        return fields[id]?.type == 3 ? Int(try cursor.byte()) : Int(try cursor.zigzag())
    }

    /// Returns a required count, size or offset. Its limit keeps sums and products from overflowing.
    func count(_ id: Int) throws(ParquetError) -> Int {
        guard let value = try integer(id), (0..<1 << 44).contains(value) else {
            throw .corrupt("a count is missing or out of range")
        }
        return value
    }

    func string(_ id: Int) throws(ParquetError) -> String? {
        guard var cursor = try cursor(id, types: 8...8) else { return nil }
        let count = try cursor.count()
        return String(decoding: bytes[try cursor.skip(count)], as: UTF8.self)
    }

    func child(_ id: Int) throws(ParquetError) -> ThriftStruct? {
        guard var cursor = try cursor(id, types: 12...12) else { return nil }
        return try ThriftStruct(&cursor)
    }

    /// Returns a cursor at each element of a required list of structs.
    func elements(_ id: Int) throws(ParquetError) -> [ByteCursor] {
        guard var cursor = try cursor(id, types: 9...9) else { throw .corrupt("a list is missing") }
        let count = try Self.listHeader(&cursor).count
        guard count <= Self.listElementsMax else {
            throw .unsupported("more than \(Self.listElementsMax) fields or row groups")
        }
        var elements: [ByteCursor] = []
        for _ in 0..<count {
            elements.append(cursor)
            try Self.skip(12, in: &cursor, depth: 1)
        }
        return elements
    }

    private func cursor(_ id: Int, types: ClosedRange<UInt8>) throws(ParquetError) -> ByteCursor? {
        guard let field = fields[id] else { return nil }
        guard types.contains(field.type) else {
            throw .corrupt("a Thrift field has the wrong type")
        }
        return ByteCursor(bytes, at: field.offset)
    }

    private static func listHeader(_ cursor: inout ByteCursor) throws(ParquetError) -> (
        type: UInt8, count: Int
    ) {
        let header = try cursor.byte()
        return (header & 15, header >> 4 == 15 ? try cursor.count() : Int(header >> 4))
    }

    /// Skips one value. Every value takes at least one byte, so the input bounds the loops.
    private static func skip(_ type: UInt8, in cursor: inout ByteCursor, depth: Int)
        throws(ParquetError)
    {
        guard depth <= depthMax else { throw .corrupt("Thrift values are nested too deeply") }
        switch type {
        case 1...3: try cursor.skip(1)
        case 4...6: _ = try cursor.varint()
        case 7: try cursor.skip(8)
        case 8:
            let count = try cursor.count()
            try cursor.skip(count)
        case 9, 10:
            let list = try listHeader(&cursor)
            for _ in 0..<list.count { try skip(list.type, in: &cursor, depth: depth + 1) }
        case 12: _ = try ThriftStruct(&cursor, depth: depth)
        default: throw .corrupt("a Thrift value has an unknown type")
        }
    }
}

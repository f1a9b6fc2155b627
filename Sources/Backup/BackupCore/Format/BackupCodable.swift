internal import Bytes
internal import Model

/// A value in the manifest of a backup object. Integers are variable-length, and decoding checks their ranges.
protocol BackupCodable: Equatable {
    init(from reader: inout ByteReader) throws(DecodeError)
    func encode(to writer: inout ByteWriter)
}

extension ByteReader {
    mutating func decode<Value: BackupCodable>() throws(DecodeError) -> Value {
        try Value(from: &self)
    }

    /// Decodes an integer from -1 to `limit`. The default limit is low enough that arithmetic on the result does not
    /// overflow.
    mutating func number(upTo limit: Int64 = 1 << 62) throws(DecodeError) -> Int64 {
        let value = try varlong()
        guard (-1...limit).contains(value) else { throw .invalidValue("number \(value)") }
        return value
    }

    /// Decodes a count, a size or an index.
    mutating func size() throws(DecodeError) -> Int {
        let value = try number(upTo: Int64(Int32.max))
        guard value >= 0 else { throw .invalidLength(Int(value)) }
        return Int(value)
    }

    mutating func offsetRange() throws(DecodeError) -> Range<Offset> {
        let (start, end): (Offset, Offset) = (try decode(), try decode())
        guard start <= end else { throw .invalidValue("offset range") }
        return start..<end
    }
}

extension ByteWriter {
    mutating func encode(_ value: some BackupCodable) { value.encode(to: &self) }

    mutating func size(_ value: Int) { varlong(Int64(value)) }

    mutating func offsetRange(_ range: Range<Offset>) {
        encode(range.lowerBound)
        encode(range.upperBound)
    }
}

extension Int64: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) { self = try reader.number() }
    func encode(to writer: inout ByteWriter) { writer.varlong(self) }

    /// Adds two numbers that are not negative. The sum is limited to the highest number that the format can store.
    func addingWithinFormatLimit(_ other: Int64) -> Int64 {
        self + Swift.min(other, (1 << 62) - self)
    }
}

extension Range: BackupCodable where Bound == Offset {
    init(from reader: inout ByteReader) throws(DecodeError) { self = try reader.offsetRange() }
    func encode(to writer: inout ByteWriter) { writer.offsetRange(self) }
}

extension Offset: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(try reader.number())
        guard self >= .zero else { throw .invalidValue("offset") }
    }
    func encode(to writer: inout ByteWriter) { writer.varlong(rawValue) }
}

extension Timestamp: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(try reader.number(upTo: 1 << 48))
    }
    func encode(to writer: inout ByteWriter) { writer.varlong(rawValue) }
}

extension LeaderEpoch: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) { self.init(try reader.varint()) }
    func encode(to writer: inout ByteWriter) { writer.varint(rawValue) }
}

extension ProducerID: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) { self.init(try reader.varlong()) }
    func encode(to writer: inout ByteWriter) { writer.varlong(rawValue) }
}

extension UUID: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(high: try reader.uint64(), low: try reader.uint64())
    }
    func encode(to writer: inout ByteWriter) {
        writer.uint64(high)
        writer.uint64(low)
    }
}

extension SharedBytes: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        self = try reader.bytes(try reader.size())
    }
    func encode(to writer: inout ByteWriter) {
        writer.size(count)
        writer.bytes(self)
    }
}

extension String: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        self = try reader.string(try reader.size())
    }
    func encode(to writer: inout ByteWriter) {
        writer.size(utf8.count)
        writer.utf8(self)
    }
}

extension TopicPartition: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(Identifier(try reader.decode() as String), try reader.varint())
    }
    func encode(to writer: inout ByteWriter) {
        writer.encode(topic.text)
        writer.varint(partition)
    }
}

extension Array: BackupCodable where Element: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        self = []
        for _ in 0..<(try reader.size()) { append(try reader.decode()) }
    }
    func encode(to writer: inout ByteWriter) {
        writer.size(count)
        for element in self { writer.encode(element) }
    }
}

extension Dictionary where Key: BackupCodable & Comparable, Value: BackupCodable {
    /// Encodes the keys that were removed since `old`, and the entries that were added or changed.
    func encodeChanges(since old: Self, to writer: inout ByteWriter) {
        writer.encode(old.keys.filter { self[$0] == nil }.sorted())
        let changed = filter { old[$0.key] != $0.value }.sorted { $0.key < $1.key }
        writer.size(changed.count)
        for (key, value) in changed {
            writer.encode(key)
            writer.encode(value)
        }
    }

    mutating func applyChanges(from reader: inout ByteReader) throws(DecodeError) {
        for key in try reader.decode() as [Key] { removeValue(forKey: key) }
        for _ in 0..<(try reader.size()) {
            let key: Key = try reader.decode()
            updateValue(try reader.decode(), forKey: key)
        }
    }
}

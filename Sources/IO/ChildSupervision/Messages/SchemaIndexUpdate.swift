internal import Bytes
public import Model

/// The fact that a schema is registered under a subject. It is all that schema ID validation needs to know of a schema.
public struct SchemaIndexEntry: Hashable, Sendable {
    /// The number of bytes of a subject that the index keeps. A topic name has at most 249 bytes, so a longer subject
    /// can match a topic only by its prefix.
    private static let subjectBytesMax = 256

    let id: Int32
    let guid: UUID?
    let subject: Identifier

    /// - Parameter subject: The name of the subject without its context.
    public init(id: Int32, guid: UUID?, subject: Identifier) {
        (self.id, self.guid) = (id, guid)
        self.subject =
            subject.utf8.count <= Self.subjectBytesMax
            ? subject
            : Identifier(String(decoding: subject.utf8.prefix(Self.subjectBytesMax), as: UTF8.self))
    }
}

/// A change of the broker's schema index.
struct SchemaIndexUpdate: Hashable, Sendable {
    /// Whether `added` replaces the whole index. This is true for the first update from each child process.
    let replacesAll: Bool
    let added: [SchemaIndexEntry]
    let removed: [SchemaIndexEntry]

    /// Creates the update that turns `previous` into `current`. `previous` is nil if the broker's index is unknown.
    init(from previous: Set<SchemaIndexEntry>?, to current: Set<SchemaIndexEntry>) {
        replacesAll = previous == nil
        added = current.compactMap { previous?.contains($0) == true ? nil : $0 }
        removed = previous?.compactMap { current.contains($0) ? nil : $0 } ?? []
    }
}

extension SchemaIndexEntry: ChannelValue {
    init(from reader: inout ByteReader) throws {
        self.init(
            id: try reader.int32(), guid: try reader.read(UUID?.self), subject: try reader.read())
    }

    func write(to writer: inout ByteWriter) { writer.write(id, guid, subject) }
}

extension SchemaIndexUpdate: ChannelValue {
    init(from reader: inout ByteReader) throws {
        replacesAll = try reader.bool()
        added = try reader.read()
        removed = try reader.read()
    }

    func write(to writer: inout ByteWriter) { writer.write(replacesAll, added, removed) }
}

package import Bytes
package import Ports
package import Wire

/// A writer for response frames that include records without copying them. The bytes between record sets become
/// separate chunks.
package struct FrameWriter: ~Copyable {
    /// A record set to insert into the frame, with the number of bytes written before it.
    private typealias Gap = (position: Int, records: [OutgoingChunk])

    package var writer: ByteWriter
    private var gaps: [Gap] = []

    /// Starts a frame with a length placeholder and the response header.
    package init(correlationID: Int32, isFlexible: Bool, capacity: Int) {
        writer = ByteWriter(capacity: capacity)
        writer.int32(0)  // length placeholder, set by `finish`
        writer.int32(correlationID)
        if isFlexible { writer.unsignedVarint(0) }
    }

    package mutating func add(_ records: [OutgoingChunk]) {
        if !records.isEmpty { gaps.append((writer.count, records)) }
    }

    /// Returns the complete frame, including the length prefix.
    package consuming func finish() throws(EncodeError) -> [OutgoingChunk] {
        let written = writer.finish()
        let pieces = gaps.isEmpty ? [.bytes(written)] : Self.insert(gaps, into: written)
        let size = pieces.reduce(0) { $0 + $1.count }
        guard let length = Int32(exactly: size - 4) else { throw .tooLarge(size) }
        written.overwrite(length, at: 0)
        return pieces
    }

    /// Splits `written` at the gaps, and returns its parts with the record sets between them.
    private static func insert(_ gaps: [Gap], into written: SharedBytes) -> [OutgoingChunk] {
        var pieces: [OutgoingChunk] = []
        pieces.reserveCapacity(2 * gaps.count + 1)
        var start = 0
        for (position, records) in gaps {
            if position > start { pieces.append(.bytes(written[start..<position])) }
            pieces += records
            start = position
        }
        if start < written.count { pieces.append(.bytes(written.suffix(from: start))) }
        return pieces
    }
}

extension ByteWriter {
    /// Writes a compact nullable string: the length + 1 as an unsigned varint, then the UTF-8 bytes. Nil is written as
    /// 0.
    package mutating func compactString(_ text: String?) {
        guard let text else { return unsignedVarint(0) }
        unsignedVarint(UInt32(text.utf8.count + 1))
        utf8(text)
    }
}

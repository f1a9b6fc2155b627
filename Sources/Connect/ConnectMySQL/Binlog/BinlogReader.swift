internal import Compression
internal import ConnectDatabase

/// A reader that turns the packets of a binlog dump into events. The reader verifies checksums, tracks the position,
/// and replaces a compressed transaction with the events that the transaction contains.
final class BinlogReader {
    /// A function that reads the next packet. The function returns false if no packet arrives within the time limit.
    typealias PacketSource = (_ packet: inout [UInt8], _ limit: Duration) throws -> Bool

    private static let checksumSize = 4

    /// The position after the last event that the server has sent.
    private(set) var coordinates = BinlogCoordinates(file: "")
    /// The time at which the server created the current file in seconds since 1970, or 0 if the time is not yet known.
    private(set) var fileCreated: Int64 = 0
    /// True once the server has reported the end of the binlog.
    private(set) var hasEnded = false

    private let source: PacketSource
    private var hasChecksums: Bool
    private var packet: [UInt8] = []
    private var payload: CompressedTransaction?

    /// - Parameter hasChecksums: Whether the events before the first format description have a checksum.
    init(hasChecksums: Bool, source: @escaping PacketSource) {
        (self.hasChecksums, self.source) = (hasChecksums, source)
    }

    /// Returns the next event, or nil if no event arrives within `limit` or the dump has ended.
    func next(waiting limit: Duration) throws -> BinlogEvent? {
        if let event = try nextInPayload() { return event }
        guard !hasEnded, try source(&packet, limit) else { return nil }
        guard packet.first == 0 else {
            hasEnded = true
            return nil
        }
        var cursor = BinlogCursor(packet, 1..<packet.count)
        var event = try BinlogEvent(&cursor)
        guard cursor.isAtEnd else { throw UndecodableEvent.malformed }
        try removeChecksum(from: &event)
        try advance(past: &event)
        guard event.kind == .compressedTransaction else { return event }
        payload = try CompressedTransaction(event)
        return try nextInPayload()
    }

    /// Returns the next event of the current compressed transaction, or nil if no event remains. After an error, the
    /// reader skips the rest of that transaction.
    private func nextInPayload() throws(UndecodableEvent) -> BinlogEvent? {
        guard let current = payload.take(), let event = try current.next() else { return nil }
        payload = current
        return event
    }

    private func removeChecksum(from event: inout BinlogEvent) throws(UndecodableEvent) {
        guard event.kind != .formatDescription else {
            // A format description event always ends with the checksum algorithm and a checksum, even if checksums are
            // disabled.
            guard event.body.remaining > Self.checksumSize else { throw .malformed }
            hasChecksums = packet[event.body.end - Self.checksumSize - 1] == 1
            fileCreated = event.time
            return
        }
        guard hasChecksums else { return }
        var trailer = event.body
        event.body = try trailer.section(trailer.remaining - Self.checksumSize)
        let expected = try trailer.littleEndian(Self.checksumSize)
        guard RawCompression.crc32(of: packet[1..<event.body.end]) == expected else {
            throw UndecodableEvent(
                reason: "its checksum is wrong", remedy: UndecodableEvent.malformed.remedy)
        }
    }

    private func advance(past event: inout BinlogEvent) throws(UndecodableEvent) {
        var body = event.body
        if event.kind == .rotate {
            let position = Int64(try body.integer(7))
            try body.skip(1)
            if body.rest.string != coordinates.file { fileCreated = 0 }
            coordinates = BinlogCoordinates(file: body.rest.string, position: position)
        } else if event.kind == .heartbeat {
            // A heartbeat reports how far the server has read, including the transactions that it has skipped.
            guard body.rest.elementsEqual(coordinates.file.utf8) else { return }
            coordinates.position = max(coordinates.position, event.nextPosition)
        } else if event.nextPosition != 0, event.kind != .formatDescription, !event.isArtificial {
            // The position in the header has 32 bits and wraps at 4 GiB. A file can exceed that size if it contains a
            // very large transaction.
            let distance = UInt32(truncatingIfNeeded: event.nextPosition &- coordinates.position)
            coordinates.position &+= Int64(distance)
        } else if !event.isArtificial, event.kind != .formatDescription {
            // MariaDB 11.4 omits the position of the events inside a transaction.
            coordinates.position &+= Int64(event.size)
        }
        event.position = coordinates.position &- Int64(event.size)
    }
}

/// The events of a transaction that MySQL has compressed. The events are decompressed one at a time, to limit memory
/// use.
private final class CompressedTransaction {
    private static let readSize = 64 << 10

    private let position: Int64
    /// The decompressor, or nil if the payload is not compressed.
    private let stream: ZstandardStream?
    private var buffer: [UInt8] = []
    private var start = 0

    init(_ event: BinlogEvent) throws(UndecodableEvent) {
        position = event.position
        var (body, algorithm) = (event.body, 0)
        // The header is a list of fields with a type and a length. Type 2 is the algorithm, and type 0 ends the list.
        while case let type = try body.packedInteger(), type != 0 {
            let size = try body.packedInteger()
            var field = try body.section(size)
            if type == 2 { algorithm = try field.packedInteger() }
        }
        guard algorithm == 0 || algorithm == 255 else {
            throw UndecodableEvent(
                reason: "it uses the unknown compression algorithm \(algorithm)",
                remedy: "Set binlog_transaction_compression=OFF.")
        }
        stream = algorithm == 0 ? ZstandardStream(body.rest) : nil
        if stream == nil { buffer = Array(body.rest) }
    }

    func next() throws(UndecodableEvent) -> BinlogEvent? {
        guard try fill(BinlogEvent.headerSize) else {
            guard start == buffer.count else { throw .malformed }
            return nil
        }
        let size = (0..<4).reduce(0) { $0 | Int(buffer[start + 9 + $1]) << (8 * $1) }
        guard size <= BinlogEvent.bytesMax, try fill(size) else { throw .malformed }
        var cursor = BinlogCursor(buffer, start..<buffer.count)
        var event = try BinlogEvent(&cursor)
        (start, event.position) = (cursor.index, position)
        return event
    }

    /// Decompresses until the buffer has `count` unread bytes. Returns false if the data ends earlier.
    private func fill(_ count: Int) throws(UndecodableEvent) -> Bool {
        while buffer.count - start < count {
            buffer.removeFirst(start)
            start = 0
            do {
                guard try stream?.read(Self.readSize, into: &buffer) == true else { return false }
            } catch {
                throw UndecodableEvent(
                    reason: "its compressed data is invalid: \(error)",
                    remedy: UndecodableEvent.malformed.remedy)
            }
        }
        return true
    }
}

public import Bytes

/// The format of a standalone worker's offsets file: a `HashMap<byte[], byte[]>` in Java's object serialization.
///
/// The decoder accepts only a stream that contains exactly such a map. It never loads or instantiates a class that is
/// named in the file.
public enum JavaOffsetsFile {
    private static let mapHeader: [UInt8] =
        [0xAC, 0xED, 0, 5, 0x73, 0x72] + javaString("java.util.HashMap")
        + [0x05, 0x07, 0xDA, 0xC1, 0xC3, 0x16, 0x60, 0xD1, 3, 0, 2, 0x46] + javaString("loadFactor")
        + [
            0x49
        ]
        + javaString("threshold") + [0x78, 0x70]
    private static let arrayClass: [UInt8] =
        [0x72] + javaString("[B") + [
            0xAC, 0xF3, 0x17, 0xF8, 0x06, 0x08, 0x54, 0xE0, 2, 0, 0, 0x78, 0x70,
        ]
    /// A reference to `arrayClass`, which is the third object of the stream.
    private static let arrayClassReference: [UInt8] = [0x71, 0, 0x7E, 0, 2]
    private static let firstArrayHandle = 0x7E_0003
    /// The header of the block with the map's capacity and size.
    private static let sizeBlock: [UInt8] = [0x77, 8]
    private static let (nullTag, referenceTag, arrayTag, endTag): (UInt8, UInt8, UInt8, UInt8) =
        (0x70, 0x71, 0x75, 0x78)

    private static func javaString(_ text: String) -> [UInt8] {
        [0, UInt8(text.utf8.count)] + text.utf8
    }

    public static func encode(_ entries: [LogEntry]) -> SharedBytes {
        var writer = ByteWriter()
        writer.bytes(mapHeader)
        // Java recomputes the threshold and the capacity when it reads the map.
        writer.uint32(Float(0.75).bitPattern)
        writer.int32(12)
        writer.bytes(sizeBlock)
        writer.int32(16)
        writer.int32(Int32(entries.count))
        for (index, bytes) in entries.flatMap({ [$0.key, $0.value] }).enumerated() {
            writer.integer(bytes == nil ? nullTag : arrayTag)
            guard let bytes else { continue }
            writer.bytes(index == 0 ? arrayClass : arrayClassReference)
            writer.int32(Int32(bytes.count))
            writer.bytes(bytes)
        }
        writer.integer(endTag)
        return writer.finish()
    }

    /// Returns the entries, or nil if the file is truncated or has another format. An empty file has no entries.
    public static func decode(_ file: SharedBytes) -> [LogEntry]? {
        if file.isEmpty { return [] }
        var reader = ByteReader(file)
        var arrays: [SharedBytes] = []
        func expectBytes(_ bytes: [UInt8]) throws {
            guard try reader.bytes(bytes.count).array == bytes else { throw MalformedFileError() }
        }
        func readArray() throws -> SharedBytes? {
            switch try reader.integer() as UInt8 {
            case nullTag: return nil
            case referenceTag:
                let index = Int(try reader.int32()) - firstArrayHandle
                guard arrays.indices.contains(index) else { throw MalformedFileError() }
                return arrays[index]
            case arrayTag:
                try expectBytes(arrays.isEmpty ? arrayClass : arrayClassReference)
                arrays.append(try reader.bytes(Int(try reader.uint32())))
                return arrays.last
            default: throw MalformedFileError()
            }
        }
        do {
            try expectBytes(mapHeader)
            try reader.skip(8)
            try expectBytes(sizeBlock)
            try reader.skip(4)
            var entries: [LogEntry] = []
            for _ in 0..<(try reader.uint32()) {
                let (key, value) = (try readArray(), try readArray())
                if let key { entries.append(LogEntry(key: key, value: value)) }
            }
            try expectBytes([endTag])
            return entries
        } catch {
            return nil
        }
    }

    private struct MalformedFileError: Error {}
}

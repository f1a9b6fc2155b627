/// The limits on the memory that reading, decoding and exporting records may use (docs/design/tools-and-console.md).
///
/// The limits have their full size in a process that may use 512 MiB. If the process has a smaller memory limit, the
/// limits shrink in proportion.
struct RecordLimits: Sendable {
    private static let fullSizeMemoryBytes = 512 << 20

    private let memoryBytes: Int

    /// - Parameter memoryBytes: The memory limit of the process, or nil if the process has no limit.
    init(memoryBytes: Int? = nil) {
        self.memoryBytes = min(max(memoryBytes ?? .max, 16 << 20), Self.fullSizeMemoryBytes)
    }

    private func scaledToMemoryLimit(_ fullSize: Int) -> Int {
        fullSize * memoryBytes / Self.fullSizeMemoryBytes
    }

    /// The maximum total size of the records of one page.
    var pageBytes: Int { scaledToMemoryLimit(8 << 20) }
    /// The maximum total size of the Fetch responses of one scan round. Each leader returns at least one batch.
    var fetchBytes: Int { scaledToMemoryLimit(2 << 20) }
    /// The maximum size of one record batch, before and after decompression.
    var batchBytes: Int { max(scaledToMemoryLimit(32 << 20), 2 << 20) }
    /// The maximum size of a key or value that is decoded with a schema. A decoder needs up to several hundred bytes
    /// of memory for each byte of input.
    var encodedBytes: Int { scaledToMemoryLimit(256 << 10) }
    /// The maximum number of decoding steps for one key or value. With 512 MiB of memory or more, the schema decoders'
    /// own limits are sufficient.
    var decodingSteps: Int {
        memoryBytes < Self.fullSizeMemoryBytes ? scaledToMemoryLimit(1 << 20) : .max
    }
    /// The maximum size of the JSON text of a decoded key or value.
    var decodedBytes: Int { scaledToMemoryLimit(4 << 20) }
    /// The maximum size of a key or value that is parsed as JSON for a field filter, or decoded from an internal topic.
    /// The parsed value needs many times more memory than its bytes.
    var documentBytes: Int { scaledToMemoryLimit(1 << 20) }
    /// The maximum size of an exported file.
    var exportBytes: Int { scaledToMemoryLimit(32 << 20) }
    /// The maximum number of records in an exported file. Even an empty record occupies hundreds of bytes of memory.
    var exportRecords: Int { scaledToMemoryLimit(100_000) }
    /// The size above which an export omits a record. Escaping can make the record's text six times as large.
    var exportedRecordBytes: Int { scaledToMemoryLimit(8 << 20) }
    /// The maximum number of record pages that the console reads at the same time.
    var concurrentScans: Int { min(max(memoryBytes >> 23, 2), 8) }

    /// Formats a size limit in MiB or KiB for an error message.
    static func sizeText(_ bytes: Int) -> String {
        bytes.isMultiple(of: 1 << 20) ? "\(bytes >> 20) MiB" : "\(bytes >> 10) KiB"
    }
}

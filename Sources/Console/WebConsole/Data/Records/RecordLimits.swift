/// The limits on the memory that reading, decoding and exporting records may use (decision 0174).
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

    private func scaled(_ fullSize: Int) -> Int {
        fullSize * memoryBytes / Self.fullSizeMemoryBytes
    }

    /// The total size of the records of one page.
    var pageBytes: Int { scaled(8 << 20) }
    /// The total size of the Fetch responses of one round. Each leader returns at least one batch.
    var fetchBytes: Int { scaled(2 << 20) }
    /// The size of one batch, before and after decompression.
    var batchBytes: Int { max(scaled(32 << 20), 2 << 20) }
    /// The size of a key or value that is decoded with a schema. A decoder needs up to several hundred bytes of memory
    /// for each byte of input.
    var encodedBytes: Int { scaled(256 << 10) }
    /// The steps of a schema's decoder for one key or value. Each step can create a value. At full size, the decoders'
    /// own limits are sufficient.
    var decodingSteps: Int { memoryBytes < Self.fullSizeMemoryBytes ? scaled(1 << 20) : .max }
    /// The size of the JSON text of a decoded key or value.
    var decodedBytes: Int { scaled(4 << 20) }
    /// The maximum size of a key or value that a field filter parses, and of a decoded record of an internal topic. The
    /// parsed form needs many times as much memory.
    var documentBytes: Int { scaled(1 << 20) }
    /// The size of an exported file.
    var exportBytes: Int { scaled(32 << 20) }
    /// The number of records in an exported file. Even an empty record occupies several hundred bytes of memory.
    var exportRecords: Int { scaled(100_000) }
    /// The size above which an export omits a record. Escaping can make the record's text six times as large.
    var exportedRecordBytes: Int { scaled(8 << 20) }
    /// The number of pages that the console reads at the same time.
    var concurrentScans: Int { min(max(memoryBytes >> 23, 2), 8) }

    /// Returns a limit in the unit in which a message shows it.
    static func text(_ bytes: Int) -> String {
        bytes.isMultiple(of: 1 << 20) ? "\(bytes >> 20) MiB" : "\(bytes >> 10) KiB"
    }
}

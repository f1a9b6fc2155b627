internal import Bytes
internal import ConnectAPI
package import Ports

/// The limits on the memory that the comparison of tables with topics may use.
package struct ComparisonLimits {
    /// The number of key ranges. Each key is assigned to a range by its hash.
    var rangeCount = 256
    /// The size in bytes at which the buffer of a key range is written to the temporary file.
    var bufferBytes = 32 << 10
    /// The approximate memory in bytes for the keys that are compared at once. A larger key range is split into parts.
    var comparisonBytes = 16 << 20

    package init() {}
}

/// A function that creates an empty temporary file, which disappears when it is closed.
package typealias TemporaryFileFactory = () throws -> any File

/// A store that divides row versions into ranges of key hashes, so that each range can be compared in memory.
///
/// A topic is not ordered by key. Without this store, each range would need another pass over the topic. The store
/// keeps the order of the versions within a range, and creates its temporary file only if a buffer becomes full.
final class KeyRangeStore {
    private struct KeyRange {
        /// The byte ranges of the temporary file that hold the row versions that were flushed from `buffer`.
        var extents: [Range<Int64>] = []
        var buffer: [UInt8] = []
    }

    private let bufferBytes: Int
    private let makeFile: TemporaryFileFactory
    private var ranges: [KeyRange]
    private var file: (any File)?
    private var fileSize: Int64 = 0

    init(limits: ComparisonLimits, makeFile: @escaping TemporaryFileFactory) {
        (bufferBytes, self.makeFile) = (limits.bufferBytes, makeFile)
        ranges = Array(repeating: KeyRange(), count: limits.rangeCount)
    }

    deinit { file?.close() }

    var rangeCount: Int { ranges.count }

    func append(_ version: RowVersion) throws {
        let index = Int(version.key.hashValue.magnitude % UInt(ranges.count))
        let bytes = version.encoded()
        if ranges[index].buffer.count + bytes.count > bufferBytes {
            try flushBuffer(ofRange: index)
        }
        ranges[index].buffer += bytes
    }

    /// Passes the versions of a range to `receive`, in the order in which they were appended.
    func forEachVersion(inRange index: Int, _ receive: (RowVersion) throws -> Void) throws {
        func decode(_ bytes: SharedBytes) throws {
            var reader = ByteReader(bytes)
            while reader.remaining > 0 { try receive(RowVersion(from: &reader)) }
        }
        if let file {
            for extent in ranges[index].extents {
                try decode(file.read(at: extent.lowerBound, count: extent.count))
            }
        }
        try decode(SharedBytes(ranges[index].buffer))
    }

    private func flushBuffer(ofRange index: Int) throws {
        do {
            let file = try file ?? makeFile()
            self.file = file
            try file.write([SharedBytes(ranges[index].buffer)], at: fileSize)
        } catch {
            throw ConnectError(
                .failed, "The verification could not write its temporary file: \(error).",
                remedy:
                    "Set the worker's environment variable TMPDIR to a writable directory with enough space."
            )
        }
        let start = fileSize
        fileSize += Int64(ranges[index].buffer.count)
        ranges[index].extents.append(start..<fileSize)
        ranges[index].buffer.removeAll(keepingCapacity: true)
    }
}

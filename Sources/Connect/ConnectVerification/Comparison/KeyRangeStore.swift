internal import Bytes
internal import ConnectAPI
package import Ports

/// The limits on the memory that the comparison of tables with topics may use.
package struct ComparisonLimits {
    /// The number of key ranges. Each key is assigned to a range by its hash.
    var rangeCount = 256
    /// The size in bytes at which the buffered rows or records of a key range are written to the temporary file.
    var bufferBytes = 16 << 10
    /// The approximate memory in bytes for the keys that are compared at once. A larger key range is split into parts.
    var comparisonBytes = 16 << 20

    package init() {}
}

/// A function that creates an empty temporary file, which disappears when it is closed.
package typealias TemporaryFileFactory = () throws -> any File

/// Temporary storage for comparing a database table with its topic when the data may not fit in memory.
///
/// The store sorts the table rows and the topic records into buckets by key hash. The caller can thus read the topic
/// only once, and then compare one bucket at a time in memory.
///
/// Each bucket has a list of table rows and a list of topic records, both in insertion order. A list spills to a
/// temporary file only if its buffer becomes full.
final class KeyRangeStore {
    private struct VersionList {
        /// The byte ranges of the temporary file that hold the row versions that were flushed from `buffer`.
        var extents: [Range<Int64>] = []
        var buffer: [UInt8] = []
    }

    private let bufferBytes: Int
    private let makeFile: TemporaryFileFactory
    /// The stored table rows and topic records, divided into hash buckets by key. Bucket `n` has two lists:
    ///
    /// - `lists[2 * n]` has the table rows.
    /// - `lists[2 * n + 1]` has the topic records.
    private var lists: [VersionList]
    private var file: (any File)?
    private var fileSize: Int64 = 0

    init(limits: ComparisonLimits, makeFile: @escaping TemporaryFileFactory) {
        (bufferBytes, self.makeFile) = (limits.bufferBytes, makeFile)
        lists = Array(repeating: VersionList(), count: 2 * limits.rangeCount)
    }

    deinit { file?.close() }

    var rangeCount: Int { lists.count / 2 }

    func append(_ version: RowVersion) throws {
        let range = Int(version.key.hashValue.magnitude % UInt(rangeCount))
        let index = 2 * range + (version.origin == .table ? 0 : 1)
        let bytes = version.encoded()
        if lists[index].buffer.count + bytes.count > bufferBytes {
            try flushBuffer(ofList: index)
        }
        lists[index].buffer += bytes
    }

    /// Calls `receive` for the contents of one hash bucket: first for the table rows, and then for the topic records.
    /// Both are passed in the order in which they were appended.
    ///
    /// - Parameter range: The index of the bucket. The hash of a key determines its bucket.
    func forEachVersion(inRange range: Int, _ receive: (RowVersion) throws -> Void) throws {
        try forEachVersion(inList: 2 * range, receive)
        try forEachVersion(inList: 2 * range + 1, receive)
    }

    private func forEachVersion(inList index: Int, _ receive: (RowVersion) throws -> Void) throws {
        func decode(_ bytes: SharedBytes) throws {
            var reader = ByteReader(bytes)
            while reader.remaining > 0 { try receive(RowVersion(from: &reader)) }
        }
        if let file {
            for extent in lists[index].extents {
                try decode(file.read(at: extent.lowerBound, count: extent.count))
            }
        }
        try decode(SharedBytes(lists[index].buffer))
    }

    private func flushBuffer(ofList index: Int) throws {
        do {
            let file = try file ?? makeFile()
            self.file = file
            try file.write([SharedBytes(lists[index].buffer)], at: fileSize)
        } catch {
            throw ConnectError(
                .failed, "The verification could not write its temporary file: \(error).",
                remedy:
                    "Set the worker's environment variable TMPDIR to a writable directory with enough space."
            )
        }
        let start = fileSize
        fileSize += Int64(lists[index].buffer.count)
        lists[index].extents.append(start..<fileSize)
        lists[index].buffer.removeAll(keepingCapacity: true)
    }
}

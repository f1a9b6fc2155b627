internal import Bytes
internal import LogDirectories
internal import Model
internal import Ports
internal import Records

/// An iterator over the entries of a segment file, which are legacy messages or record batches. All formats have the
/// offset, the size and the magic byte at the same positions.
struct SegmentEntryReader {
    /// An entry that has passed its CRC check.
    enum Entry {
        case message(LegacyMessage)
        case batch(RecordBatchView)
    }

    private static let windowBytes = 1 << 20

    let size: Int
    private let file: any File
    /// The byte position of the entry that was read last.
    private var entryPosition = 0
    private var position = 0
    private var window = SharedBytes.empty
    private var windowStart = 0

    init(_ path: String, on fileSystem: any FileSystem) throws(LogError) {
        file = try onDisk { () throws(FileError) in try fileSystem.open(path, .read) }
        size = Int(try file.sizeOnDisk())
    }

    /// Returns the bytes of the next entry without verifying them. Returns nil if no complete entry follows.
    mutating func nextUnverified() throws(LogError) -> SharedBytes? {
        entryPosition = position
        guard let prefix = try read(RecordBatchHeader.lengthPrefix) else { return nil }
        let length: Int32 = prefix.integer(at: RecordBatchHeader.FieldOffset.batchLength)
        let count = RecordBatchHeader.lengthPrefix + Int(length)
        guard count >= RecordBatchHeader.probeSize, let entry = try read(count) else { return nil }
        position += count
        return entry
    }

    /// Returns the next entry, or nil at the end of the file. Throws `corruptFile` for any invalid bytes.
    mutating func next() throws(LogError) -> Entry? {
        guard let bytes = try nextUnverified() else {
            guard position == size else { throw corruption("the entry is incomplete") }
            return nil
        }
        if LegacyMessage.isLegacy(bytes) {
            do throws(InvalidEntry) { return .message(try LegacyMessage(bytes)) } catch {
                throw corruption(error.reason)
            }
        }
        do throws(RecordBatchError) {
            let batch = try RecordBatchView(bytes)
            try batch.checkCRC()
            return .batch(batch)
        } catch {
            throw corruption("\(error)")
        }
    }

    /// Returns the error for a fault in the entry that was read last.
    func corruption(_ reason: String) -> LogError {
        .corruptFile(path: file.path, reason: "at byte \(entryPosition), \(reason)")
    }

    private mutating func read(_ count: Int) throws(LogError) -> SharedBytes? {
        guard count <= size - position else { return nil }
        if position + count > windowStart + window.count {
            window = try file.readExactly(
                at: Int64(position), count: min(max(count, Self.windowBytes), size - position))
            windowStart = position
        }
        return window[position - windowStart..<position - windowStart + count]
    }
}

public import Bytes

/// The header of the journal file. The header describes the rest of the file, which is a ring buffer of journal
/// entries.
///
/// The *position* of a group is the number of bytes that were written to the ring buffer before that group. The
/// position keeps growing when the buffer wraps around, and restarts only when the journal gets a new checksum seed
/// (`salt`). The group's byte offset in the ring buffer is its position modulo the capacity.
public struct JournalHeader: Hashable, Sendable {
    /// The size in bytes of the journal file's header area.
    ///
    /// Each write of journal entries is also padded to a multiple of this size, so that the write covers only whole
    /// blocks of a file system with 4 KiB blocks. To write only a part of a block, the kernel may first have to read
    /// that block from the disk.
    public static let blockSize = 4_096
    /// The smallest capacity in bytes of a usable ring buffer.
    public static let capacityMin = 16 * blockSize
    /// The largest capacity of the journal's ring buffer in bytes.
    public static let capacityMax = 1 << 32
    private static let encodedSize = 29
    /// The version of the on-disk format of journal entries. In this version, the entries that are written together are
    /// stored as a sequence of `JournalSector`s.
    private static let groupFormat: UInt8 = 1

    /// The random initial value of the checksums in the journal. The salt has two purposes:
    ///
    /// - Each broker process chooses a new salt, so entries that are left over from an earlier process fail the
    ///   checksum.
    /// - Clients do not know the salt, so they cannot craft a record whose bytes look like valid journal entries.
    public var salt: UInt32
    /// The size in bytes of the ring buffer that stores the journal's entries. The size is a multiple of `blockSize`,
    /// and is zero if the journal is disabled.
    public private(set) var capacity: Int
    /// The journal position of the first group of entries that replay must read. No log needs the earlier groups, so
    /// their space can be reused.
    public var firstLive = 0
    /// The number of bytes at the start of the journal's ring buffer that were filled with valid sectors and then
    /// synced. A zeroed or missing sector within these bytes means that the journal is damaged
    /// (docs/design/storage.md).
    public var initializedBytes = 0

    /// Creates the header of an empty journal whose ring has at most `capacity` bytes.
    public init(salt: UInt32, capacity: Int) {
        self.salt = salt
        let rounded = min(capacity, Self.capacityMax) / Self.blockSize * Self.blockSize
        self.capacity = rounded < Self.capacityMin ? 0 : rounded
    }

    /// Returns true if this version of Martlet supports the journal's format version. `bytes` is the encoded journal
    /// header, which contains that format version.
    public static func hasKnownGroupFormat(_ bytes: SharedBytes) -> Bool {
        bytes.count >= encodedSize && bytes[20] == groupFormat
    }

    /// Decodes the fields that `encoded` has written. Returns nil if a field is out of range.
    public init?(decoding bytes: SharedBytes) {
        guard Self.hasKnownGroupFormat(bytes) else { return nil }
        let (capacity, firstLive) = (bytes.integer(at: 4) as Int64, bytes.integer(at: 12) as Int64)
        let initializedBytes: Int64 = bytes.integer(at: 21)
        self.init(salt: bytes.integer(at: 0), capacity: Int(capacity))
        guard self.capacity == capacity, (0..<1 << 62).contains(firstLive),
            firstLive.isMultiple(of: Int64(Self.blockSize)),
            (0...capacity).contains(initializedBytes)
        else { return nil }
        (self.firstLive, self.initializedBytes) = (Int(firstLive), Int(initializedBytes))
    }

    public var encoded: SharedBytes {
        var writer = ByteWriter(capacity: Self.encodedSize)
        writer.integer(salt)
        writer.integer(Int64(capacity))
        writer.integer(Int64(firstLive))
        writer.integer(Self.groupFormat)
        writer.integer(Int64(initializedBytes))
        return writer.finish()
    }

    /// The final size of the journal file in bytes, which the file reaches once the whole ring buffer has been written.
    var fileSizeMax: Int { Self.blockSize + capacity }

    /// Returns true if the sector at `position` is in the part of the ring buffer that was already filled with valid
    /// sectors and synced. In that part, any invalid sector means that the journal is damaged.
    func isInitialized(at position: Int) -> Bool { position % capacity < initializedBytes }

    /// Converts `count` bytes at the journal position `position` to byte ranges in the journal file. The file is a ring
    /// buffer, so the bytes may wrap around its end. If they do not wrap around, the second range is empty.
    public func fileRanges(at position: Int, count: Int) -> (first: Range<Int>, wrapped: Range<Int>)
    {
        precondition(count <= capacity, "a range must fit in the ring")
        let start = Self.blockSize + position % capacity
        let first = min(count, fileSizeMax - start)
        return (start..<start + first, Self.blockSize..<Self.blockSize + count - first)
    }
}

internal import Bytes
internal import Model

/// A file on a simulated disk, comparable to an inode. It holds both the visible and the durable content.
package final class DiskFile {
    /// A modification since the file's last fsync.
    enum Change {
        case wrote(SharedBytes, at: Int)
        case resized(to: Int)
        /// A write whose fsync has failed. Its bytes stay readable in the page cache, but they never reach the disk.
        case markedClean
    }

    static let sectorBytes = 512

    let number: UInt64
    package private(set) var content = FileExtents()
    private var durable = FileExtents() { didSet { durableVersion += 1 } }
    /// A counter that is incremented whenever the durable content changes.
    package private(set) var durableVersion = 0
    private var changes: [Change] = []
    /// The modification time, according to the writer's wall clock.
    var lastWritten = Timestamp(0)
    /// The number of modifications to the file that are durable.
    private var changesDurable = 0
    /// True if a sync has failed and has dropped pending writes. Reads of the file may then return bytes that are not
    /// durable, and that no later sync will make durable.
    private var hasFailedWrites = false
    /// The callbacks that are called whenever the file's readable content changes, even if the change is not durable
    /// yet. The argument is the position of the first changed byte.
    package var contentObservers: [(Int) -> Void] = []
    /// The callbacks that are called whenever the file's durable content changes. The argument is the position of the
    /// first changed byte.
    package var durableContentObservers: [(Int) -> Void] = []

    init(number: UInt64) { self.number = number }

    func write(_ bytes: SharedBytes, at offset: Int) {
        content.write(bytes, at: offset)
        contentChanged(from: offset)
        changes.append(.wrote(bytes, at: offset))
    }

    func resize(to size: Int) {
        guard size != content.size else { return }
        contentChanged(from: min(size, content.size))
        content.resize(to: size)
        changes.append(.resized(to: size))
    }

    // MARK: Corruption

    /// Flips one bit of the durable content to simulate bit rot. Returns false if `offset` is beyond the durable size.
    func flipBit(_ bit: Int, at offset: Int) -> Bool {
        guard offset < durable.size else { return false }
        let flipped = durable.read(at: offset, count: 1)[0] ^ (1 << UInt8(bit & 7))
        durable.write(SharedBytes([flipped]), at: offset)
        contentChanged(from: offset)
        durableContentChanged(from: offset)
        if offset < content.size { content.write(SharedBytes([flipped]), at: offset) }
        return true
    }

    /// Resizes the file and makes its current content durable, to simulate a modification from outside the broker.
    func resizeDurably(at size: Int) {
        content.resize(to: size)
        durable = content
        contentChanged(from: 0)
        durableContentChanged(from: 0)
        changesDurable += changes.count
        changes = []
    }

    /// The content that is guaranteed to survive a power loss.
    package var durableContent: FileExtents { durable }

    /// True if the file has no unsynced changes.
    package var isDurable: Bool { changes.isEmpty }

    // MARK: Change tracking

    private func contentChanged(from offset: Int) {
        for observer in contentObservers { observer(offset) }
    }

    private func durableContentChanged(from offset: Int) {
        for observer in durableContentObservers { observer(offset) }
    }

    // MARK: Syncs

    /// A snapshot taken when an fsync starts. It is the content that the fsync will make durable.
    struct SyncSnapshot {
        fileprivate let content: FileExtents
        fileprivate let changes: Int
    }

    var mark: SyncSnapshot {
        SyncSnapshot(content: content, changes: changesDurable + changes.count)
    }

    func synced(_ mark: SyncSnapshot) {
        guard mark.changes > changesDurable else { return }
        let count = mark.changes - changesDurable
        durable = hasFailedWrites ? durableContent(after: changes[..<count]) : mark.content
        for change in changes[..<count] {
            switch change {
            case .wrote(_, let offset): durableContentChanged(from: offset)
            case .resized(let size): durableContentChanged(from: size)
            case .markedClean: break
            }
        }
        changes.removeFirst(count)
        changesDurable = mark.changes
    }

    /// Records a failed fsync. Linux marks the pages of such an fsync as clean and keeps them in the page cache, so a
    /// later fsync succeeds without writing them.
    func syncFailed(_ mark: SyncSnapshot) {
        for index in 0..<max(0, mark.changes - changesDurable) {
            guard case .wrote = changes[index] else { continue }
            changes[index] = .markedClean
            hasFailedWrites = true
        }
    }

    private func durableContent(after changes: ArraySlice<Change>) -> FileExtents {
        var result = durable
        for change in changes { apply(change, to: &result) }
        return result
    }

    /// Returns the file as found after a power loss. Of the unsynced changes it keeps none, all, a random subset of
    /// sectors, or a prefix that ends in a torn write.
    func afterPowerLoss(_ random: inout PRNG) -> DiskFile {
        let file = DiskFile(number: number)
        var left = durable
        if !changes.isEmpty {
            switch random.nextInt(4) {
            case 0: break
            case 1: left = hasFailedWrites ? durableContent(after: changes[...]) : content
            case 2: keepSectors(&left, &random)
            default: keepPrefix(&left, &random)
            }
        }
        file.content = left
        file.durable = left
        file.lastWritten = lastWritten
        return file
    }

    private func keepSectors(_ left: inout FileExtents, _ random: inout PRNG) {
        for change in changes {
            switch change {
            case .resized(let size):
                // Writes after a truncation go to new blocks, so losing the truncation also loses them.
                guard random.nextInt(2) == 0 else { return }
                left.resize(to: size)
            case .wrote(let bytes, let offset):
                var position = 0
                while position < bytes.count {
                    let toBoundary = Self.sectorBytes - (offset + position) % Self.sectorBytes
                    let end = min(bytes.count, position + toBoundary)
                    if random.nextInt(2) == 0 {
                        left.write(bytes[position..<end], at: offset + position)
                    }
                    position = end
                }
            case .markedClean: break
            }
        }
    }

    private func keepPrefix(_ left: inout FileExtents, _ random: inout PRNG) {
        let whole = random.nextInt(changes.count)
        for change in changes[..<whole] { apply(change, to: &left) }
        guard case .wrote(let bytes, let offset) = changes[whole] else { return }
        var count = random.nextInt(bytes.count + 1)
        // Simulate a torn write, of which only the first `count` bytes reach the disk. An overwrite can stop only at a
        // sector boundary, because a disk writes each sector atomically. An append can stop at any byte, because the
        // file system stores the file size separately from the data.
        if offset + count < left.size {
            count = max(0, count - (offset + count) % Self.sectorBytes)
        }
        left.write(bytes[0..<count], at: offset)
    }

    private func apply(_ change: Change, to extents: inout FileExtents) {
        switch change {
        case .wrote(let bytes, let offset): extents.write(bytes, at: offset)
        case .resized(let size): extents.resize(to: size)
        case .markedClean: break
        }
    }
}

/// A directory on a simulated disk, with both its visible and its durable entries.
package final class DiskDirectory {
    let number: UInt64
    package private(set) var entries: [String: DiskEntry] = [:]
    package private(set) var durable: [String: DiskEntry] = [:]
    /// The index of the log segment files among the directory's visible entries.
    package private(set) var segments = SegmentFileIndex()
    package private(set) var durableSegments = SegmentFileIndex()

    init(number: UInt64) { self.number = number }

    /// Creates a directory as found after a power loss, with all entries durable.
    init(number: UInt64, holding entries: [String: DiskEntry]) {
        self.number = number
        self.entries = entries
        durable = entries
        for (name, entry) in entries { segments.set(name, entry) }
        durableSegments = segments
    }

    /// Binds `name` to `entry`, or removes the name if `entry` is nil.
    func set(_ name: String, _ entry: DiskEntry?) {
        entries[name] = entry
        segments.set(name, entry)
    }

    /// Binds or removes `name` in the directory entries that survive a power loss.
    func setDurably(_ name: String, _ entry: DiskEntry?) {
        durable[name] = entry
        durableSegments.set(name, entry)
    }
}

package enum DiskEntry {
    case file(DiskFile)
    case directory(DiskDirectory)

    var number: UInt64 {
        switch self {
        case .file(let file): file.number
        case .directory(let directory): directory.number
        }
    }
}

/// An atomic change of directory entries. A rename is a single change, so a power loss keeps all of it or none of it.
struct DirectoryEntryChange {
    struct Name: Equatable {
        let directory: DiskDirectory
        let name: String

        static func == (one: Name, other: Name) -> Bool {
            one.directory === other.directory && one.name == other.name
        }
    }

    /// The directory entry name that this change removes, provided that the name still refers to `entry`.
    var removed: Name?
    /// The directory entry name that this change adds, if any.
    var added: Name?
    let entry: DiskEntry

    var names: [Name] { [removed, added].compactMap { $0 } }

    func touches(_ directory: DiskDirectory) -> Bool {
        removed?.directory === directory || added?.directory === directory
    }

    func touches(_ name: Name) -> Bool { removed == name || added == name }

    func applyDurably() {
        if let removed, removed.directory.durable[removed.name]?.number == entry.number {
            removed.directory.setDurably(removed.name, nil)
        }
        if let added { added.directory.setDurably(added.name, entry) }
    }
}

internal import Bytes
public import Model
public import Ports

/// An in-memory file system that simulates power failures, in which unsynced data is randomly lost, kept or torn.
///
/// Directory entries and file contents are durable only after a sync, which is all that a real disk guarantees. As on
/// Linux, the writes of a failed sync stay visible, but no later sync makes them durable. The file system is not
/// thread-safe.
public final class MemoryFileSystem: FileSystem, @unchecked Sendable {
    // SAFETY: `@unchecked Sendable` is sound because tests use each file system from one thread.
    struct Change {
        let offset: Int
        let bytes: [UInt8]?
    }

    final class Node {
        var bytes: [UInt8] = []
        var written = Timestamp(0)
        var durable: [UInt8] = []
        /// The writes since the last sync. A change with nil `bytes` is a truncation to `offset`.
        var changes: [Change] = []

        /// Makes the changes and the file's size durable.
        func syncSucceeded() {
            for change in changes {
                guard let written = change.bytes else {
                    resize(&durable, to: change.offset)
                    continue
                }
                let end = change.offset + written.count
                resize(&durable, to: max(durable.count, end))
                durable.replaceSubrange(change.offset..<end, with: written)
            }
            resize(&durable, to: bytes.count)
            changes = []
        }

        /// Forgets the unsynced writes, although they stay visible until the next power failure.
        func syncFailed() { changes.removeAll { $0.bytes != nil } }
    }

    final class Directory {
        var entries: [String: Node] = [:]
        var directories: Set<String> = []
        var durableEntries: [String: Node] = [:]
        var durableDirectories: Set<String> = []
        /// The file creations, renames and removals since the last sync, in order.
        var changes: [EntryChange] = []

        /// Applies a change to the visible entries and records it as unsynced.
        func change(_ change: EntryChange) {
            change.apply(to: &entries)
            changes.append(change)
        }
    }

    /// An atomic change to a directory: a creation (`added`), a removal (`removed`) or a rename (both).
    struct EntryChange {
        let node: Node
        var removed: String?
        var added: String?

        func apply(to entries: inout [String: Node]) {
            if let removed, entries[removed] === node { entries[removed] = nil }
            guard let added else { return }
            // A file that was renamed has one name, even if an earlier rename was lost.
            if removed != nil { entries = entries.filter { $0.value !== node } }
            entries[added] = node
        }
    }

    /// The ordering guarantee for unsynced directory changes.
    public enum EntryChangeOrder: Sendable {
        /// Directory changes reach the disk in order, as on a journaling file system. A power failure loses only the
        /// latest ones.
        case kept
        /// A power failure may lose any subset of the changes.
        case any
    }

    private(set) var directories: [String: Directory] = ["/": Directory()]
    private var random: PRNG
    /// The number of writes until the disk is full. At zero, a write stores half of its bytes and fails with `noSpace`.
    public var writesUntilFull = Int.max
    /// True if overwriting existing bytes needs disk space too.
    public var isCopyOnWrite = false
    /// The order in which unsynced directory changes reach the disk.
    public var entryChangeOrder = EntryChangeOrder.any
    /// The number of disk operations (directory changes, writes, truncations and syncs) left before a simulated crash.
    /// At zero, all such operations fail.
    public var stepsUntilCrash = Int.max
    public var descriptorPressure = FileDescriptorPressure.ample
    /// Injects an error into an operation, selected by its name (such as `rename` or `sync`) and path.
    public var fault: (_ operation: String, _ path: String) -> FileError.Kind? = { _, _ in nil }
    /// If true, renames fail with `noSpace`.
    public var failsRenamesWithNoSpace = false
    /// The simulated wall-clock time, used as the modification time of written files.
    public var now = Timestamp(0)
    /// The reported free space in bytes.
    public var free: Int64 = 1 << 40
    /// The volume ids of directories that are not on the default volume 0.
    public var volumes: [String: UInt64] = [:]
    /// Called during each file sync.
    public var onSync: () -> Void = {}
    /// The number of file syncs so far.
    public private(set) var syncs = 0
    public private(set) var directorySyncs = 0
    public private(set) var calls = 0

    public init(seed: UInt64 = 1) { random = PRNG(seed: seed) }

    static func parent(_ path: String) -> String {
        guard let slash = path.lastIndex(of: "/"), slash != path.startIndex else { return "/" }
        return String(path[..<slash])
    }

    static func name(_ path: String) -> String {
        String(path[path.index(after: path.lastIndex(of: "/")!)...])
    }

    func fail(_ kind: FileError.Kind, _ operation: String, _ path: String) -> FileError {
        FileError(kind, operation: operation, path: path, reason: "\(kind)")
    }

    public func open(_ path: String, _ mode: OpenMode) throws(FileError) -> any File {
        calls += 1
        guard let directory = directories[Self.parent(path)] else {
            throw fail(.notFound, "open", path)
        }
        let name = Self.name(path)
        switch mode {
        case .read, .readWrite:
            if let kind = fault("open", path) { throw fail(kind, "open", path) }
            guard let node = directory.entries[name] else { throw fail(.notFound, "open", path) }
            return MemoryFile(path, node, self)
        case .create, .replace:
            let node = directory.entries[name] ?? Node()
            if directory.entries[name] == nil {
                try takeStep("open", path)
                directory.change(EntryChange(node: node, added: name))
            }
            let file = MemoryFile(path, node, self)
            if mode == .replace, !node.bytes.isEmpty { try file.truncate(to: 0) }
            return file
        }
    }

    public func list(_ directory: String) throws(FileError) -> [DirectoryEntry] {
        calls += 1
        guard let found = directories[directory] else { throw fail(.notFound, "list", directory) }
        let files = found.entries.keys.map { DirectoryEntry(name: $0, isDirectory: false) }
        let folders = found.directories.map { DirectoryEntry(name: $0, isDirectory: true) }
        return (files + folders).sorted { $0.name < $1.name }
    }

    public func exists(_ path: String) -> Bool {
        directories[path] != nil || directories[Self.parent(path)]?.entries[Self.name(path)] != nil
    }

    public func createDirectory(_ path: String, withParents: Bool) throws(FileError) {
        calls += 1
        guard directories[path] == nil else { return }
        if withParents {
            try createDirectory(Self.parent(path), withParents: true)
        } else if directories[Self.parent(path)] == nil {
            throw fail(.notFound, "mkdir", path)
        }
        directories[path] = Directory()
        directories[Self.parent(path)]!.directories.insert(Self.name(path))
    }

    public func remove(_ path: String) throws(FileError) {
        guard let directory = directories[Self.parent(path)],
            let node = directory.entries[Self.name(path)]
        else { throw fail(.notFound, "remove", path) }
        try takeStep("remove", path)
        directory.change(EntryChange(node: node, removed: Self.name(path)))
    }

    public func removeTree(_ path: String) throws(FileError) {
        if directories[Self.parent(path)]?.entries[Self.name(path)] != nil {
            return try remove(path)
        }
        for known in directories.keys where known == path || known.hasPrefix(path + "/") {
            directories[known] = nil
        }
        directories[Self.parent(path)]?.directories.remove(Self.name(path))
    }

    public func rename(_ from: String, to: String) throws(FileError) {
        guard !failsRenamesWithNoSpace else { throw fail(.noSpace, "rename", from) }
        if let kind = fault("rename", from) { throw fail(kind, "rename", from) }
        if directories[from] != nil {
            for known in directories.keys where known == from || known.hasPrefix(from + "/") {
                directories[to + known.dropFirst(from.count)] = directories[known]
                directories[known] = nil
            }
            directories[Self.parent(from)]!.directories.remove(Self.name(from))
            directories[Self.parent(to)]!.directories.insert(Self.name(to))
            return
        }
        guard let directory = directories[Self.parent(from)],
            let node = directory.entries[Self.name(from)]
        else { throw fail(.notFound, "rename", from) }
        guard let target = directories[Self.parent(to)] else { throw fail(.notFound, "rename", to) }
        try takeStep("rename", from)
        guard target === directory else {
            // Each directory makes its half of the rename durable independently.
            target.change(EntryChange(node: node, added: Self.name(to)))
            return directory.change(EntryChange(node: node, removed: Self.name(from)))
        }
        directory.change(
            EntryChange(node: node, removed: Self.name(from), added: Self.name(to)))
    }

    public func syncDirectory(_ path: String) throws(FileError) {
        directorySyncs += 1
        guard let directory = directories[path] else {
            throw fail(.notFound, "syncDirectory", path)
        }
        try takeStep("syncDirectory", path)
        directory.durableEntries = directory.entries
        directory.durableDirectories = directory.directories
        directory.changes = []
    }

    public func lock(_ directory: String) throws(FileError) -> any DirectoryLock {
        guard !locked.contains(directory) else { throw fail(.locked, "lock", directory) }
        locked.insert(directory)
        return MemoryLock(directory, self)
    }

    var locked: Set<String> = []

    public func modificationTime(_ path: String) throws(FileError) -> Timestamp {
        guard let node = directories[Self.parent(path)]?.entries[Self.name(path)] else {
            throw fail(.notFound, "stat", path)
        }
        return node.written
    }

    public func freeBytes(at path: String) throws(FileError) -> Int64 { free }

    public func totalBytes(at path: String) throws(FileError) -> Int64 { free }

    public func volume(of path: String) throws(FileError) -> UInt64 { volumes[path] ?? 0 }

    public func makeFlusher(for directory: String) -> any Flusher {
        fatalError("MemoryFileSystem has no flusher; tests must sync directly")
    }

    // MARK: For tests

    public func write(_ bytes: [UInt8], to path: String) {
        let node = Node()
        node.bytes = bytes
        node.durable = bytes
        directories[Self.parent(path)]!.entries[Self.name(path)] = node
        directories[Self.parent(path)]!.durableEntries[Self.name(path)] = node
    }

    public func contents(_ path: String) -> [UInt8]? {
        directories[Self.parent(path)]?.entries[Self.name(path)]?.bytes
    }

    public func names(_ directory: String) -> [String] {
        directories[directory].map { $0.entries.keys.sorted() } ?? []
    }

    func takeWrite() -> Bool {
        guard writesUntilFull > 0 else { return false }
        if writesUntilFull != .max { writesUntilFull -= 1 }
        return true
    }

    func takeStep(_ operation: String, _ path: String) throws(FileError) {
        if let kind = fault(operation, path) { throw fail(kind, operation, path) }
        guard stepsUntilCrash > 0 else { throw fail(.failed, operation, path) }
        if stepsUntilCrash != .max { stepsUntilCrash -= 1 }
    }

    func recordSync() {
        syncs += 1
        onSync()
    }
    func recordCall() { calls += 1 }

    /// Simulates a power failure. With `keepEverything`, simulates a process crash, in which the kernel keeps all
    /// writes.
    public func crash(keepEverything: Bool = false) {
        locked = []
        stepsUntilCrash = .max
        guard !keepEverything else { return }
        for path in directories.keys.sorted() {
            guard let directory = directories[path] else { continue }
            loseEntries(directory)
            let kept = directory.directories.filter {
                directory.durableDirectories.contains($0) || random.nextInt(2) == 0
            }
            for removed in directory.directories.subtracting(kept) {
                let lost = path == "/" ? "/" + removed : path + "/" + removed
                for known in directories.keys where known == lost || known.hasPrefix(lost + "/") {
                    directories[known] = nil
                }
            }
            directory.directories = kept
            directory.durableDirectories = kept
        }
    }

    private func loseEntries(_ directory: Directory) {
        var after = directory.durableEntries
        let count = directory.changes.count
        let kept = random.nextInt(count + 1)
        let isPrefix = entryChangeOrder == .kept || random.nextInt(2) == 0
        for (index, change) in directory.changes.enumerated() {
            if isPrefix ? index < kept : random.nextInt(2) == 0 { change.apply(to: &after) }
        }
        for name in after.keys.sorted() {
            if let node = after[name] { loseBytes(node) }
        }
        directory.entries = after
        directory.durableEntries = after
        directory.changes = []
    }

    /// Randomly applies, drops or tears each unsynced change, because the disk may write them in any order.
    private func loseBytes(_ node: Node) {
        guard !node.changes.isEmpty else { return node.bytes = node.durable }
        var bytes = node.durable
        let mode = random.nextInt(4)
        for (index, change) in node.changes.enumerated() {
            let isLost = mode == 0 || (mode == 1 && random.nextInt(2) == 0)
            // A truncation frees its blocks, so later writes go to other blocks and are lost if the truncation is.
            if isLost, change.bytes == nil { break }
            if isLost { continue }
            guard let written = change.bytes else {
                resize(&bytes, to: change.offset)
                continue
            }
            var part = written[...]
            if mode == 2, random.nextInt(3) == 0 {
                var count = random.nextInt(written.count + 1)
                // A sector is written atomically. Only the end of the file can be within a sector.
                if change.offset + count < bytes.count || index < node.changes.count - 1 {
                    count = max(0, count - (change.offset + count) % 512)
                }
                part = part.prefix(count)
            }
            if bytes.count < change.offset + part.count {
                resize(&bytes, to: change.offset + part.count)
            }
            bytes.replaceSubrange(change.offset..<change.offset + part.count, with: part)
        }
        node.bytes = bytes
        node.durable = bytes
        node.changes = []
    }
}

func resize(_ bytes: inout [UInt8], to count: Int) {
    if bytes.count > count {
        bytes.removeSubrange(count...)
    } else {
        bytes += [UInt8](repeating: 0, count: count - bytes.count)
    }
}

final class MemoryLock: DirectoryLock, @unchecked Sendable {
    let directory: String
    let system: MemoryFileSystem
    init(_ directory: String, _ system: MemoryFileSystem) {
        self.directory = directory
        self.system = system
    }
    func release() { system.locked.remove(directory) }
}

final class MemoryFile: File, @unchecked Sendable {
    let path: String
    let node: MemoryFileSystem.Node
    let system: MemoryFileSystem
    var isClosed = false

    init(_ path: String, _ node: MemoryFileSystem.Node, _ system: MemoryFileSystem) {
        self.path = path
        self.node = node
        self.system = system
    }

    private func check(_ operation: String) throws(FileError) {
        system.recordCall()
        if isClosed { throw system.fail(.failed, operation, path) }
    }

    func size() throws(FileError) -> Int64 {
        try check("size")
        return Int64(node.bytes.count)
    }

    func read(at offset: Int64, count: Int) throws(FileError) -> SharedBytes {
        try check("read")
        let start = min(Int(offset), node.bytes.count)
        return SharedBytes(node.bytes[start..<min(start + count, node.bytes.count)])
    }

    func write(_ parts: [SharedBytes], at offset: Int64) throws(FileError) {
        try check("write")
        try system.takeStep("write", path)
        node.written = system.now
        var bytes = parts.flatMap(\.array)
        let isOverwrite = Int(offset) + bytes.count <= node.bytes.count
        let isFull = (!isOverwrite || system.isCopyOnWrite) && !system.takeWrite()
        if isFull { bytes.removeLast((bytes.count + 1) / 2) }
        let end = Int(offset) + bytes.count
        if node.bytes.count < end { resize(&node.bytes, to: end) }
        node.bytes.replaceSubrange(Int(offset)..<end, with: bytes)
        node.changes.append(.init(offset: Int(offset), bytes: bytes))
        if isFull { throw system.fail(.noSpace, "write", path) }
    }

    func truncate(to size: Int64) throws(FileError) {
        try check("truncate")
        try system.takeStep("truncate", path)
        resize(&node.bytes, to: Int(size))
        node.changes.append(.init(offset: Int(size), bytes: nil))
    }

    func preallocate(upTo size: Int64) throws(FileError) { try check("preallocate") }

    func sync() throws(FileError) {
        try check("sync")
        do throws(FileError) {
            try system.takeStep("sync", path)
        } catch {
            // After a simulated crash, the process has not started the sync.
            if system.stepsUntilCrash > 0 { node.syncFailed() }
            throw error
        }
        system.recordSync()
        node.syncSucceeded()
    }

    func isResident(at offset: Int64, count: Int) -> Bool { true }
    func close() { isClosed = true }
}

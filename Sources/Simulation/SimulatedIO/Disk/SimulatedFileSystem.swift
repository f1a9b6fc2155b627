internal import Bytes
public import Model
public import Ports

/// One process's view of its host's disk. After the process has ended, it can no longer modify the disk.
public final class SimulatedFileSystem: FileSystem, @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.
    static let freeBytes: Int64 = 1 << 40

    let disk: SimulatedDisk
    let process: SimulatedProcess
    private var threadCount = 0

    public init(_ disk: SimulatedDisk, _ process: SimulatedProcess) {
        self.disk = disk
        self.process = process
    }

    func check(_ operation: String, _ path: String) throws(FileError) {
        guard process.isAlive else {
            throw FileError(
                .failed, operation: operation, path: path, reason: "the process has ended")
        }
        if disk.deadDirectories.containsPathOrAncestor(path) {
            throw inputOutputError(operation, path)
        }
        if let fault = disk.replacementFault, fault.applies(operation, path) {
            throw fault.step == .sync
                ? inputOutputError(operation, path) : noSpace(operation, path)
        }
    }

    private func missing(_ operation: String, _ path: String) -> FileError {
        FileError(
            .notFound, operation: operation, path: path, reason: "No such file or directory")
    }

    func noSpace(_ operation: String, _ path: String) -> FileError {
        FileError(.noSpace, operation: operation, path: path, reason: "No space left on device")
    }

    public func open(_ path: String, _ mode: OpenMode) throws(FileError) -> any File {
        try check("open", path)
        guard let location = disk.location(of: path) else { throw missing("open", path) }
        switch location.directory.entries[location.name] {
        case .directory:
            throw FileError(.failed, operation: "open", path: path, reason: "Is a directory")
        case .file(let found):
            let file = SimulatedFile(path, found, self)
            if mode == .replace { try file.truncate(to: 0) }
            return file
        case nil:
            guard mode == .create || mode == .replace else { throw missing("open", path) }
            guard !disk.isFull else { throw noSpace("open", path) }
            let created = DiskFile(number: disk.makeNumber())
            disk.change(DirectoryEntryChange(added: location, entry: .file(created)))
            return SimulatedFile(path, created, self)
        }
    }

    public func list(_ directory: String) throws(FileError) -> [DirectoryEntry] {
        try check("list", directory)
        guard let found = disk.directory(at: directory) else { throw missing("list", directory) }
        let entries = found.entries.map { name, entry in
            if case .directory = entry { return DirectoryEntry(name: name, isDirectory: true) }
            return DirectoryEntry(name: name, isDirectory: false)
        }
        return entries.sorted { $0.name < $1.name }
    }

    public func exists(_ path: String) -> Bool {
        disk.entry(at: path) != nil && !disk.deadDirectories.containsPathOrAncestor(path)
    }

    public func createDirectory(_ path: String, withParents: Bool) throws(FileError) {
        try check("mkdir", path)
        guard withParents || disk.location(of: path) != nil else { throw missing("mkdir", path) }
        var walked = ""
        for name in SimulatedDisk.components(path) {
            walked += "/\(name)"
            switch disk.entry(at: walked) {
            case .directory: continue
            case .file:
                throw FileError(
                    .alreadyExists, operation: "mkdir", path: walked, reason: "File exists")
            case nil:
                guard !disk.isFull else { throw noSpace("mkdir", walked) }
                guard let location = disk.location(of: walked) else {
                    throw missing("mkdir", walked)
                }
                let created = DiskDirectory(number: disk.makeNumber())
                disk.change(DirectoryEntryChange(added: location, entry: .directory(created)))
            }
        }
    }

    public func remove(_ path: String) throws(FileError) {
        try check("unlink", path)
        guard let location = disk.location(of: path),
            let entry = location.directory.entries[location.name],
            case .file = entry
        else { throw missing("unlink", path) }
        disk.change(DirectoryEntryChange(removed: location, entry: entry))
    }

    public func removeTree(_ path: String) throws(FileError) {
        try check("rmdir", path)
        guard let location = disk.location(of: path),
            let entry = location.directory.entries[location.name]
        else { return }
        if case .directory(let directory) = entry {
            for name in directory.entries.keys.sorted() { try removeTree("\(path)/\(name)") }
        }
        disk.change(DirectoryEntryChange(removed: location, entry: entry))
    }

    public func rename(_ from: String, to: String) throws(FileError) {
        try check("rename", from)
        guard let source = disk.location(of: from),
            let entry = source.directory.entries[source.name],
            let target = disk.location(of: to)
        else { throw missing("rename", from) }
        disk.change(DirectoryEntryChange(removed: source, added: target, entry: entry))
    }

    public func syncDirectory(_ path: String) throws(FileError) {
        try check("fsync", path)
        guard let directory = disk.directory(at: path) else { throw missing("fsync", path) }
        disk.waitForSync()
        try failIfDiskFails("fsync", path)
        disk.synced(directory)
        try check("fsync", path)
    }

    func failIfDiskFails(_ operation: String, _ path: String) throws(FileError) {
        guard disk.failsSyncs || disk.failingDirectories.containsPathOrAncestor(path) else {
            return
        }
        throw inputOutputError(operation, path)
    }

    private func inputOutputError(_ operation: String, _ path: String) -> FileError {
        FileError(.failed, operation: operation, path: path, reason: "Input/output error")
    }

    public var descriptorPressure: FileDescriptorPressure { disk.descriptorSupply }

    public func lock(_ directory: String) throws(FileError) -> any DirectoryLock {
        try check("flock", directory)
        guard disk.lock(directory, for: process) else {
            throw FileError(
                .locked, operation: "flock", path: directory,
                reason: "Resource temporarily unavailable")
        }
        return Lock(directory, self)
    }

    public func modificationTime(_ path: String) throws(FileError) -> Timestamp {
        try check("stat", path)
        guard let file = disk.file(at: path) else { throw missing("stat", path) }
        return file.lastWritten
    }

    public func freeBytes(at path: String) throws(FileError) -> Int64 {
        disk.isFull ? 0 : disk.freeBytes ?? Self.freeBytes
    }

    public func totalBytes(at path: String) throws(FileError) -> Int64 { disk.totalBytes }

    public func volume(of path: String) throws(FileError) -> UInt64 { 0 }

    public func makeFlusher(for directory: String) -> any Flusher {
        threadCount += 1
        return SimulatedFlusher(self, disk, process, thread: threadCount)
    }

    private final class Lock: DirectoryLock, @unchecked Sendable {
        // SAFETY: The whole simulation runs on a single thread.
        private let directory: String
        private let system: SimulatedFileSystem

        init(_ directory: String, _ system: SimulatedFileSystem) {
            self.directory = directory
            self.system = system
        }

        func release() { system.disk.unlock(directory, for: system.process) }
    }
}

extension Set<String> {
    /// Returns whether `path` is one of these directories or is inside one of them.
    fileprivate func containsPathOrAncestor(_ path: String) -> Bool {
        !isEmpty && contains { path == $0 || path.hasPrefix($0 + "/") }
    }
}

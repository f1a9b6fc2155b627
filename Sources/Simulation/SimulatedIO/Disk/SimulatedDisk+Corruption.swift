public import Bytes

/// Corruption and inspection of a disk from outside the file system API. Paths are the same as a process would use, and
/// the host's process does not have to be running.
extension SimulatedDisk {
    /// The paths of all files, sorted by name.
    public var paths: [String] {
        var found: [String] = []
        collect(root, "", &found)
        return found
    }

    private func collect(_ directory: DiskDirectory, _ path: String, _ found: inout [String]) {
        for (name, entry) in directory.entries.sorted(by: { $0.key < $1.key }) {
            switch entry {
            case .file: found.append("\(path)/\(name)")
            case .directory(let inner): collect(inner, "\(path)/\(name)", &found)
            }
        }
    }

    func file(at path: String) -> DiskFile? {
        guard case .file(let file)? = entry(at: path) else { return nil }
        return file
    }

    /// Returns the file's content as a process would read it, or nil if the file does not exist.
    public func bytes(of path: String) -> SharedBytes? {
        file(at: path).map { $0.content.read(at: 0, count: $0.content.size) }
    }

    /// Returns the file's content that is guaranteed to survive a power loss, or nil if the file does not exist.
    public func durableBytes(of path: String) -> SharedBytes? {
        file(at: path).map { $0.durableContent.read(at: 0, count: $0.durableContent.size) }
    }

    /// Flips one bit of a file's durable content. Returns false if the file or the durable byte does not exist.
    @discardableResult
    public func flipBit(_ bit: Int, ofByte offset: Int, in path: String) -> Bool {
        guard let file = file(at: path), file.flipBit(bit, at: offset) else { return false }
        corruptionCount += 1
        time.trace.record(.fault, 2, file.number, UInt64(offset), UInt64(bit), at: time.now)
        return true
    }

    /// Durably truncates or extends a file to `size` bytes.
    public func resize(_ path: String, to size: Int) {
        guard let file = file(at: path) else { return }
        file.resizeDurably(at: size)
        corruptionCount += 1
        time.trace.record(.fault, 3, file.number, UInt64(size), at: time.now)
    }

    /// Durably removes a file, or a directory and its contents.
    public func remove(_ path: String) {
        guard let location = location(of: path),
            let entry = location.directory.entries[location.name]
        else {
            return
        }
        let removal = DirectoryEntryChange(removed: location, entry: entry)
        location.directory.set(location.name, nil)
        removal.applyDurably()
        removalCount += 1
        time.trace.record(.fault, 4, entry.number, at: time.now)
    }
}

internal import Bytes
internal import Model
internal import ObjectAccess
internal import Platform
internal import Ports
internal import Synchronization

/// An object store in a directory. The key of an object is the path of its file, relative to the root.
///
/// An upload writes and syncs a temporary file, and then gives the file its name with rename(2) or link(2). The store
/// never creates the root, because a missing root usually means that a volume is not mounted.
final class DirectoryObjectStore: BlockingObjectStore {
    /// The folder below the root that holds the temporary files of uploads. It is never listed.
    static let uploadsFolder = ".martlet-uploads"
    /// The time after its last write at which a temporary file is considered to be left over from a crash.
    private static let abandonedUploadAge = Duration.hours(24)
    /// The maximum number of attempts to move an upload into its folder. A concurrent deletion can remove the folder
    /// while it is empty.
    private static let publishAttemptsMax = 16

    private let root: String
    private let bypassesPageCache: Bool
    private let warn: @Sendable (String) -> Void
    private let files = LinuxFileSystem()
    private let entropy = LinuxEntropy()
    private let lister: DirectoryLister
    private let nextCleanup = Mutex(Instant.zero)

    init(root: String, bypassesPageCache: Bool = false, warn: @escaping @Sendable (String) -> Void)
    {
        self.bypassesPageCache = bypassesPageCache
        self.root = root
        self.warn = warn
        lister = DirectoryLister(root: root)
    }

    func read(_ key: String, range: Range<Int64>) throws(ObjectStorageError) -> SharedBytes {
        let path = try path(of: key)
        do throws(FileError) {
            if let size = try files.status(of: .regularFile, at: path)?.size {
                guard range.lowerBound < size else { return .empty }
                let file = try files.open(path, .read)
                defer { file.close() }
                return try file.read(at: range.lowerBound, count: range.count)
            }
        } catch {
            guard error.kind == .notFound else { throw storageError(error) }
        }
        try checkRoot()
        throw ObjectStorageError(.noSuchKey, "The object file://\(path) does not exist.")
    }

    func write(_ key: String, content: any ObjectContent, mode: ObjectWriteMode)
        throws(ObjectStorageError)
    {
        let path = try path(of: key)
        let temporary = "\(root)/\(Self.uploadsFolder)/\(UUID.random(entropy.next))"
        let file = try converting { () throws(FileError) in
            try files.createDirectory("\(root)/\(Self.uploadsFolder)", withParents: false)
            return try files.open(temporary, .replace)
        }
        defer {
            file.close()
            removeTemporaryFile(temporary)
        }
        removeAbandonedUploadsIfDue()
        try bypassesPageCache ? writeDirectly(content, to: file) : write(content, to: file)
        try converting { () throws(FileError) in
            try file.sync()
            try publish(temporary, as: path, in: folders(of: key), mode: mode)
        }
    }

    func delete(_ key: String) throws(ObjectStorageError) {
        let path = try path(of: key)
        let folders = folders(of: key)
        try converting { () throws(FileError) in
            guard try files.status(of: .regularFile, at: path) != nil else { return }
            try ignoringMissingFile { () throws(FileError) in
                try files.remove(path)
                try files.syncDirectory(folders.last ?? root)
            }
            for folder in folders.reversed() {
                guard try files.removeDirectoryIfEmpty(folder) else { break }
            }
        }
        try checkRoot()
    }

    func list(prefix: String, after key: String?) throws(ObjectStorageError) -> ObjectListing {
        let page = try converting { () throws(FileError) in
            try lister.page(prefix: prefix, after: key)
        }
        try checkRoot()
        return page
    }

    // MARK: Uploads

    private func write(_ content: any ObjectContent, to file: any File) throws(ObjectStorageError) {
        var size: Int64 = 0
        while let piece = try content.nextPiece() {
            try converting { () throws(FileError) in try file.write([piece], at: size) }
            size += Int64(piece.count)
        }
    }

    private func writeDirectly(_ content: any ObjectContent, to file: any File)
        throws(ObjectStorageError)
    {
        var writer = DirectFileWriter(file)
        while let piece = try content.nextPiece() {
            try converting { () throws(FileError) in try writer.append(piece) }
        }
        try converting { () throws(FileError) in try writer.finish() }
    }

    /// Gives a temporary file its final name, and makes that name durable.
    private func publish(
        _ temporary: String, as path: String, in folders: [String], mode: ObjectWriteMode
    ) throws(FileError) {
        for attempt in 1...Self.publishAttemptsMax {
            do throws(FileError) {
                for folder in folders { try files.createDirectory(folder, withParents: false) }
                switch mode {
                case .overwrite: try files.rename(temporary, to: path)
                case .createOnly: try files.link(temporary, to: path)
                }
                break
            } catch {
                // A concurrent deletion may have removed an empty folder, even between the two steps of its creation.
                let isRace = error.kind == .notFound || error.operation == "mkdir"
                guard isRace, attempt < Self.publishAttemptsMax else { throw error }
            }
        }
        // Another upload may have created a folder without having synced its parent yet.
        for folder in folders.reversed() {
            try ignoringMissingFile { () throws(FileError) in try files.syncDirectory(folder) }
        }
        try files.syncDirectory(root)
    }

    private func removeTemporaryFile(_ path: String) {
        do throws(FileError) {
            try ignoringMissingFile { () throws(FileError) in try files.remove(path) }
        } catch {
            warn("The temporary file of an upload could not be removed: \(error).")
        }
    }

    private func removeAbandonedUploadsIfDue() {
        let now = SystemClock.monotonic()
        let isDue = nextCleanup.withLock { next in
            guard next <= now else { return false }
            next = now + Self.abandonedUploadAge
            return true
        }
        guard isDue else { return }
        let folder = "\(root)/\(Self.uploadsFolder)"
        do throws(FileError) {
            for entry in try files.list(folder) {
                let path = "\(folder)/\(entry.name)"
                guard let modified = try files.status(of: .regularFile, at: path)?.modificationTime,
                    SystemClock.wall() - modified > Self.abandonedUploadAge
                else { continue }
                removeTemporaryFile(path)
            }
        } catch {
            warn("The temporary files of earlier uploads could not be removed: \(error).")
        }
    }

    // MARK: Paths and errors

    private func path(of key: String) throws(ObjectStorageError) -> String {
        let components = ObjectKey.components(of: key)
        guard components.joined(separator: "/") == key, !components.contains(Self.uploadsFolder)
        else {
            throw ObjectStorageError(
                .rejected, "The key \(key) has an empty or reserved component, so it is not a path."
            )
        }
        return "\(root)/\(key)"
    }

    /// Returns the paths of the folders between the root and an object, from the top down.
    private func folders(of key: String) -> [String] {
        ObjectKey.components(of: key).dropLast().reduce(into: []) { folders, name in
            folders.append("\(folders.last ?? root)/\(name)")
        }
    }

    private func checkRoot() throws(ObjectStorageError) {
        guard files.exists(root + "/") else { throw missingRootError }
    }

    private var missingRootError: ObjectStorageError {
        ObjectStorageError(.noSuchBucket, "The directory \(root) does not exist.")
    }

    private func ignoringMissingFile(_ body: () throws(FileError) -> Void) throws(FileError) {
        do { try body() } catch { guard error.kind == .notFound else { throw error } }
    }

    private func converting<Value>(_ body: () throws(FileError) -> Value)
        throws(ObjectStorageError) -> Value
    {
        do { return try body() } catch { throw storageError(error) }
    }

    private func storageError(_ error: FileError) -> ObjectStorageError {
        let kind: ObjectStorageError.Kind
        switch error.kind {
        // If mkdir fails because a file exists, another object has the same name as the folder.
        case .alreadyExists: kind = error.operation == "link" ? .alreadyExists : .rejected
        case .notPermitted, .readOnly: kind = .accessDenied
        case .notFound, .noSpace, .tooManyOpenFiles, .locked, .failed:
            guard files.exists(root + "/") else { return missingRootError }
            kind = .unavailable
        }
        return ObjectStorageError(kind, "The file operation failed: \(error).")
    }
}

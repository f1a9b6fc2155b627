internal import Bytes
internal import Model
internal import ObjectAccess
internal import Platform
internal import Ports
internal import Synchronization

/// Lists the objects of a `DirectoryObjectStore` in the order of their keys, one page at a time.
///
/// A page reads only the folders that can contain its keys. A folder that spans several pages is read and sorted only
/// once, unless it changes between the pages.
final class DirectoryLister: Sendable {
    /// The sorted names in a folder. The name of a subfolder ends with a slash, so that it sorts in the same position
    /// as the keys below it.
    private struct FolderSnapshot {
        let path: String
        let modificationTime: Timestamp
        let names: [String]
    }

    /// The coarsest resolution of modification times. A folder that changed within this time is not cached, because a
    /// further change could leave its modification time unchanged.
    private static let timestampResolution = Duration.seconds(2)

    private let root: String
    private let files = LinuxFileSystem()
    private let largeFolder = Mutex<FolderSnapshot?>(nil)

    init(root: String) { self.root = root }

    func page(prefix: String, after key: String?) throws(FileError) -> ObjectListing {
        var names = ObjectKey.components(of: prefix)
        if prefix.utf8.last != UInt8(ascii: "/") { names = names.dropLast() }
        var objects: [ObjectSummary] = []
        // No valid key has these components, and resolving them could lead outside the root.
        if Set(names).isDisjoint(with: [".", "..", DirectoryObjectStore.uploadsFolder]),
            !prefix.utf8.contains(0)
        {
            try collect(
                in: names.map { $0 + "/" }.joined(), prefix: prefix, after: key ?? "",
                into: &objects)
        }
        let isTruncated = objects.count > ObjectListing.pageSize
        if !isTruncated { largeFolder.withLock { $0 = nil } }
        return ObjectListing(
            objects: Array(objects.prefix(ObjectListing.pageSize)), isTruncated: isTruncated)
    }

    /// Appends the matching objects below `folder`, until `objects` holds one object more than a page.
    private func collect(
        in folder: String, prefix: String, after lastKey: String,
        into objects: inout [ObjectSummary]
    ) throws(FileError) {
        let names = try sortedNames(in: "\(root)/\(folder)")
        let start = prefix.compareBytes(to: lastKey) > 0 ? prefix : lastKey
        // A subfolder that contains `start` sorts before `start`.
        let first = names.firstIndexAfter { name in
            let key = folder + name
            return key.compareBytes(to: start) >= 0
                || (Self.isFolder(name) && start.utf8.starts(with: key.utf8))
        }
        for name in names[first...] {
            let key = folder + name
            guard objects.count <= ObjectListing.pageSize, key.utf8.starts(with: prefix.utf8) else {
                return
            }
            if Self.isFolder(name) {
                guard key.utf8.count < ObjectKey.lengthMax else { continue }
                try collect(in: key, prefix: prefix, after: lastKey, into: &objects)
            } else if key.compareBytes(to: lastKey) > 0,
                let status = try files.status(of: .regularFile, at: "\(root)/\(key)")
            {
                objects.append(
                    ObjectSummary(
                        key: key, size: status.size, modificationTime: status.modificationTime))
            }
        }
    }

    /// Returns no names if the folder does not exist, because a deletion removes empty folders at any time.
    private func sortedNames(in path: String) throws(FileError) -> [String] {
        do throws(FileError) {
            let now = SystemClock.wall()
            guard let modified = try files.status(of: .directory, at: path)?.modificationTime else {
                return []
            }
            if let cached = largeFolder.withLock({ $0 }), cached.path == path,
                cached.modificationTime == modified
            {
                return cached.names
            }
            let names = try files.list(path)
                .filter { $0.name != DirectoryObjectStore.uploadsFolder }
                .map { $0.isDirectory ? $0.name + "/" : $0.name }
                .sorted { $0.compareBytes(to: $1) < 0 }
            if names.count > ObjectListing.pageSize, now - modified > Self.timestampResolution {
                let snapshot = FolderSnapshot(path: path, modificationTime: modified, names: names)
                largeFolder.withLock { $0 = snapshot }
            }
            return names
        } catch {
            guard error.kind == .notFound else { throw error }
            return []
        }
    }

    private static func isFolder(_ name: String) -> Bool { name.utf8.last == UInt8(ascii: "/") }
}

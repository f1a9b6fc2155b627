internal import CPlatform
internal import Glibc
internal import Ports

/// How a group of files is made durable. Small groups may be synced by several threads at once.
///
/// The directory stays open from the start: the kernel reports a lost write once to each descriptor
/// that was open when it happened, and `syncfs` would know nothing of it through a descriptor
/// opened afterwards.
final class SyncGroup: Sendable {
    private let directory: String
    /// The directory's descriptor and device; nil if it cannot be opened, then files are synced
    /// singly.
    private let root: (descriptor: Int32, device: UInt64)?
    private let threads: WorkerPool

    init(_ directory: String, threads: WorkerPool) {
        self.directory = directory
        self.threads = threads
        let raw = unsafe martlet_open(directory, O_RDONLY | O_DIRECTORY, 0)
        var facts = stat()
        if raw >= 0, unsafe fstat(raw, &facts) == 0 {
            root = (raw, UInt64(facts.st_dev))
        } else {
            if raw >= 0 { _ = close(raw) }
            root = nil
        }
    }

    deinit { if let root { _ = close(root.descriptor) } }

    /// Syncs what several requests name, each thing once, files before paths, and answers with
    /// each request's first failure.
    func sync(_ requests: [FlushQueue.Request]) -> [FileError?] {
        if requests.isEmpty { return [] }
        if requests.count == 1, requests[0].files.count == 1, requests[0].paths.isEmpty {
            return [Self.failure(of: requests[0].files[0])]
        }
        var files: [any File] = []
        var filePlaces: [ObjectIdentifier: Int] = [:]
        var paths: [SyncPath] = []
        var pathPlaces: [SyncPath: Int] = [:]
        for request in requests {
            for file in request.files where filePlaces[ObjectIdentifier(file)] == nil {
                filePlaces[ObjectIdentifier(file)] = files.count
                files.append(file)
            }
            for path in request.paths where pathPlaces[path] == nil {
                pathPlaces[path] = paths.count
                paths.append(path)
            }
        }
        let outcome = sync(distinct: files, paths)
        return requests.map { request in
            let ofFiles = request.files.lazy.compactMap { file in
                filePlaces[ObjectIdentifier(file)].flatMap { outcome.files[$0] }
            }
            let ofPaths = request.paths.lazy.compactMap { path in
                pathPlaces[path].flatMap { outcome.paths[$0] }
            }
            // A log that was deleted meanwhile must not hide a write that was lost.
            return ofFiles.first ?? ofPaths.first { $0.kind != .notFound } ?? ofPaths.first
        }
    }

    private func sync(
        distinct files: [any File], _ paths: [SyncPath]
    ) -> (files: [FileError?], paths: [FileError?]) {
        guard let root,
            Self.syncsAll(
                count: files.count + paths.count, unwritten: martlet_unwritten_bytes)
        else { return syncEach(files, paths) }
        let answer = Int64(martlet_syncfs(root.descriptor))
        let ofFiles = files.map { file in
            // Files of another device or of another kind are not covered by the directory's file
            // system.
            guard let ours = file as? LinuxFile, ours.device == root.device else {
                return Self.failure(of: file)
            }
            return covered(ours, by: answer)
        }
        let ofPaths = paths.map { path in
            Self.isElsewhere(path, than: root.device) ? Self.failure(of: path) : failure(in: answer)
        }
        return (ofFiles, ofPaths)
    }

    /// What is gone is nowhere.
    private static func isElsewhere(_ path: SyncPath, than device: UInt64) -> Bool {
        var facts = stat()
        switch path {
        case .file(let name), .directory(let name):
            return unsafe stat(name, &facts) == 0 && UInt64(facts.st_dev) != device
        }
    }

    /// Side by side: each takes the disk several round trips, and together they share commits of the journal and
    /// flushes of the cache.
    private func syncEach(
        _ files: [any File], _ paths: [SyncPath]
    ) -> (files: [FileError?], paths: [FileError?]) {
        if files.count > FlushQueue.width {
            for case let file as LinuxFile in files { file.beginWritingBack() }
        }
        let ofFiles = threads.map(files) { Self.failure(of: $0) }
        return (ofFiles, threads.map(paths) { Self.failure(of: $0) })
    }

    /// Whether the whole file system is synced for a group of `count` files and directories: one journal commit instead
    /// of many, but everybody's data with it. It would wait for seconds where something else writes much.
    ///
    /// - Parameter unwritten: bytes that the machine's files hold in memory only; negative if unknown.
    static func syncsAll(count: Int, unwritten: () -> Int64) -> Bool {
        count > FlushQueue.width
            && unwritten() <= unwrittenMax + Int64(count) * unwrittenMaxForEach
    }

    /// What a disk writes while it commits its journal a few times, and what it writes instead of
    /// one more commit, which takes 2 to 3 ms beside other writers.
    private static let unwrittenMax: Int64 = 32 << 20
    private static let unwrittenMaxForEach: Int64 = 1 << 20

    private func failure(in answer: Int64) -> FileError? {
        do throws(FileError) {
            try checked(answer, "syncfs", directory)
            return nil
        } catch {
            return error
        }
    }

    private static func failure(of path: SyncPath) -> FileError? {
        do throws(FileError) {
            try LinuxFileSystem().sync(path)
            return nil
        } catch {
            return error
        }
    }

    /// A closed file fails in a large group as it does in a small one.
    private func covered(_ file: LinuxFile, by answer: Int64) -> FileError? {
        do throws(FileError) {
            _ = try file.size()
            try checked(answer, "syncfs", directory)
            return nil
        } catch {
            return error
        }
    }

    private static func failure(of file: any File) -> FileError? {
        do throws(FileError) {
            try file.sync()
            return nil
        } catch {
            return error
        }
    }
}

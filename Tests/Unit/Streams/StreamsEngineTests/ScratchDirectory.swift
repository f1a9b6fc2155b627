import Glibc
import MartletStreams
import StreamsCore
import Testing

/// A temporary directory that is removed with this object.
final class ScratchDirectory {
    let path: String
    private var isMounted = false

    init() {
        var template = Array("/tmp/martlet-streams-XXXXXX".utf8CString)
        path = unsafe template.withUnsafeMutableBufferPointer {
            unsafe String(cString: mkdtemp($0.baseAddress!))
        }
    }

    deinit {
        if isMounted { unsafe umount2(path, Int32(MNT_DETACH)) }
        Self.remove(path)
    }

    /// Mounts or resizes a tmpfs of this size on the directory. Returns false if the process lacks the privilege.
    func limit(toMebibytes size: Int) -> Bool {
        let flags = isMounted ? UInt(MS_REMOUNT) : 0
        guard unsafe mount("tmpfs", path, "tmpfs", flags, "size=\(size)m") == 0 else {
            return false
        }
        isMounted = true
        return true
    }

    /// Returns the sorted paths of the entries in the directory `path`. The result is empty if `path` is a file.
    static func entries(of path: String) -> [String] {
        var matches = unsafe glob_t()
        defer { unsafe globfree(&matches) }
        guard unsafe glob(path + "/*", 0, nil, &matches) == 0 else { return [] }
        return unsafe (0..<matches.gl_pathc).map {
            unsafe String(cString: matches.gl_pathv[Int($0)]!)
        }
    }

    static func remove(_ path: String) {
        for entry in entries(of: path) { remove(entry) }
        unsafe Glibc.remove(path)
    }

    /// Corrupts a file by overwriting 16 bytes at `offset`.
    static func corrupt(_ path: String, at offset: Int) throws {
        let file = unsafe open(path, O_WRONLY)
        defer { close(file) }
        let written = unsafe pwrite(file, "0123456789abcdef", 16, offset)
        try #require(written == 16)
    }
}

/// The kinds of backend on which the tests compare stores with a reference model.
enum BackendKind: CaseIterable {
    case inMemory, rocksDB

    /// Opens a backend. The caller must keep `directory` alive.
    func open(in directory: ScratchDirectory) throws -> any StateBackend {
        switch self {
        case .inMemory: InMemoryBackend()
        case .rocksDB:
            try RocksDBBackendFactory(memoryBytes: 1 << 20).openBackend(in: directory.path)
        }
    }
}

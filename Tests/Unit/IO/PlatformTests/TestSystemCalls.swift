import Glibc

/// System calls that only tests use.
enum TestSystemCalls {
    static func link(_ path: String, to target: String) -> Bool {
        unsafe symlink(target, path) == 0
    }

    static func makePipe(_ path: String) -> Bool { unsafe mkfifo(path, 0o600) == 0 }

    /// Returns the disk space allocated to a file, in bytes.
    static func allocatedBytes(_ path: String) -> Int {
        var fileStatus = stat()
        return unsafe stat(path, &fileStatus) == 0 ? Int(fileStatus.st_blocks) * 512 : -1
    }

    /// Evicts a file from the page cache.
    static func evictFromPageCache(_ path: String) -> Bool {
        let raw = unsafe open(path, O_RDONLY)
        defer { close(raw) }
        return raw >= 0 && posix_fadvise(raw, 0, 0, POSIX_FADV_DONTNEED) == 0
    }

    /// Mounts a tmpfs of the given size. Returns false if mounting is not permitted.
    static func mountMemory(_ path: String, bytes: Int) -> Bool {
        unsafe mount("tmpfs", path, "tmpfs", 0, "size=\(bytes)") == 0
    }

    static func unmount(_ path: String) { _ = unsafe umount2(path, Int32(MNT_DETACH)) }

    static func makeTemporaryDirectory() -> String {
        var template = Array("/tmp/martlet-test-XXXXXX".utf8CString)
        return unsafe template.withUnsafeMutableBufferPointer { buffer in
            unsafe String(cString: mkdtemp(buffer.baseAddress!))
        }
    }

    static func socketPair() -> (Int32, Int32) {
        var pair: [Int32] = [-1, -1]
        _ = unsafe socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0, &pair)
        return (pair[0], pair[1])
    }
}

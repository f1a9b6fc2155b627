import Bytes
import CPlatform
import Glibc
import Model
import Ports
import Testing

@testable import Platform

@Suite("LinuxFile")
struct LinuxFileTests {
    let directory = TemporaryDirectory()
    var files: LinuxFileSystem { directory.files }
    /// The page size in bytes, which is 4, 16 or 64 KiB on arm64.
    let page = sysconf(Int32(_SC_PAGESIZE))

    private func make(_ name: String = "a.log") throws -> any File {
        try files.open(directory.path(name), .create)
    }

    @Test func `a vectored write of many buffers reads back unchanged`() throws {
        let file = try make()
        var random = PRNG(seed: 7)
        var expected: [UInt8] = []
        var parts: [SharedBytes] = []
        for _ in 0..<3000 {
            let part = (0..<random.nextInt(40)).map { _ in UInt8(truncatingIfNeeded: random.next())
            }
            expected += part
            parts.append(SharedBytes(part))
        }
        try file.write(parts, at: 0)
        #expect(try file.size() == Int64(expected.count))
        #expect(try file.read(at: 0, count: expected.count).array == expected)
        #expect(try file.read(at: 100, count: 50).array == Array(expected[100..<150]))
    }

    /// The descriptor refers to `/dev/null` during the first sync, because that device rejects `fdatasync`.
    @Test func `every sync after a failed sync fails too`() throws {
        let path = try make().path
        let (raw, regular) = (
            try files.descriptor("/dev/null", O_RDWR), try files.descriptor(path, O_RDWR)
        )
        defer { close(regular) }
        let file = try LinuxFile(adopting: raw, path: path)
        #expect(throws: FileError.self) { try file.sync() }
        try #require(dup2(regular, raw) == raw && fdatasync(raw) == 0)
        #expect(throws: FileError.self) { try file.sync() }
    }

    @Test func `a read returns fewer bytes than requested only at the end of the file`() throws {
        let file = try make()
        try file.write([[1, 2, 3]], at: 0)
        #expect(try file.read(at: 1, count: 10).array == [2, 3])
        #expect(try file.read(at: 3, count: 10).isEmpty)
        #expect(try file.read(at: 1_000_000, count: 1 << 40).isEmpty)
        #expect(try file.read(at: 0, count: 1 << 40).array == [1, 2, 3])
        #expect(try file.read(at: 0, count: 0).isEmpty)
    }

    @Test func `a file can be overwritten in place, extended with zeros and truncated`() throws {
        let file = try make()
        try file.write([[1, 2, 3, 4]], at: 0)
        try file.write([[9], [], [8]], at: 1)
        try file.truncate(to: 6)
        #expect(try file.read(at: 0, count: 10).array == [1, 9, 8, 4, 0, 0])
        try file.truncate(to: 2)
        #expect(try file.size() == 2)
    }

    @Test func `preallocation reserves disk blocks without changing the file size`() throws {
        let file = try make()
        try file.write([[1]], at: 0)
        try file.preallocate(upTo: 1 << 20)
        try file.sync()
        #expect(try file.size() == 1)
        #expect(TestSystemCalls.allocatedBytes(file.path) >= 1 << 20)
    }

    @Test func `a file range is reported as cached after a write but not after its eviction`()
        throws
    {
        let file = try make()
        let mebibyte = SharedBytes([UInt8](repeating: 5, count: 1 << 20))
        try file.write([mebibyte], at: 0)
        try file.sync()
        #expect(file.isResident(at: 0, count: 1 << 20))
        #expect(file.isResident(at: 0, count: 5 << 20), "bytes past the end need no disk I/O")
        #expect(TestSystemCalls.evictFromPageCache(file.path))
        #expect(!file.isResident(at: 0, count: 1 << 20))
        _ = try file.read(at: 0, count: 1 << 20)
        #expect(file.isResident(at: 0, count: 1 << 20))
    }

    /// Kernels before 6.5 have no `cachestat`, so the fallback check must give the same results.
    @Test
    func `the mmap-based fallback for checking page cache residency agrees with the primary check`()
        throws
    {
        let file = try makeCold()
        let raw = unsafe open(file.path, O_RDONLY)
        defer { close(raw) }
        #expect(martlet_is_mapped(raw, 0, 1 << 20) == 0)
        #expect(martlet_is_mapped(raw, 0, 1 << 20) == 0, "the check must not load pages")
        let (start, end) = (page + 1_000, 4 * page - 1_000)
        _ = try file.read(at: Int64(start), count: end - start)
        let cached = page..<4 * page
        for range in [start..<end, cached, page - 1..<start, 4 * page - 1..<4 * page + 1] {
            let (offset, count) = (Int64(range.lowerBound), Int64(range.count))
            let isRead: Int32 = cached.contains(range) ? 1 : 0
            #expect(martlet_is_cached(raw, offset, count) == isRead)
            #expect(martlet_is_mapped(raw, offset, count) == isRead)
        }
        // Use more pages than a single system call reports on.
        let size = 1_280 * page
        try file.write([SharedBytes([UInt8](repeating: 5, count: size))], at: 0)
        #expect(martlet_is_mapped(raw, 1, Int64(size - 1)) == 1)
    }

    /// Creates a 1 MiB file with `trackUnverifiedReads` enabled and evicts it from the page cache.
    private func makeCold() throws -> any File {
        let file = try make()
        file.trackUnverifiedReads()
        try file.write([SharedBytes([UInt8](repeating: 5, count: 1 << 20))], at: 0)
        try file.sync()
        #expect(file.isResident(at: 0, count: 1 << 20), "written data needs no verification")
        #expect(TestSystemCalls.evictFromPageCache(file.path))
        return file
    }

    @Test
    func `a file that tracks its disk reads caches only the requested pages, without read-ahead`()
        throws
    {
        let file = try makeCold()
        let second = Int64(page)..<Int64(2 * page)
        #expect(try file.read(at: second.lowerBound, count: page).count == page)
        file.markVerified(second)
        #expect(file.isResident(at: second.lowerBound, count: page))
        #expect(!file.isResident(at: 0, count: page))
        #expect(!file.isResident(at: second.upperBound, count: page))
    }

    @Test func `file data read from disk is not reported as cached until it is marked as verified`()
        throws
    {
        let file = try makeCold()
        #expect(try file.read(at: 100, count: 10_000).count == 10_000)
        #expect(!file.isResident(at: 100, count: 10_000))
        // Bytes that only share a page with a verified range remain unverified.
        file.markVerified(100..<10_100)
        #expect(file.isResident(at: 100, count: 10_000))
        #expect(!file.isResident(at: 0, count: 100))
        #expect(!file.isResident(at: 10_100, count: 1))
        // Read the next bytes, which are now cached, and mark them as verified.
        #expect(try file.read(at: 10_100, count: 2_000).count == 2_000)
        file.markVerified(10_100..<12_100)
        #expect(file.isResident(at: 10_100, count: 2_000))
        #expect(file.isResident(at: 100, count: 12_000))
    }

    @Test
    func `closing a file evicts from the page cache the pages that were read but never verified`()
        throws
    {
        let file = try makeCold()
        _ = try file.read(at: 0, count: 1 << 20)
        file.markVerified(0..<(1 << 19))
        file.close()
        let again = try LinuxFileSystem().open(file.path, .read)
        #expect(again.isResident(at: 0, count: 1 << 19))
        #expect(!again.isResident(at: 1 << 19, count: 1 << 19))
    }

    @Test func `closing a file is idempotent and later operations fail`() throws {
        let file = try make()
        file.close()
        file.close()
        #expect(throws: FileError.self) { try file.read(at: 0, count: 1) }
        #expect(throws: FileError.self) { try file.write([[1]], at: 0) }
        #expect(throws: FileError.self) { try file.sync() }
        #expect(!file.isResident(at: 0, count: 1))
    }

    @Test func `an open file reference keeps the descriptor open after the file is closed`() throws
    {
        let file = try #require(try make() as? LinuxFile)
        try file.write([[1, 2]], at: 0)
        var use = file.use()
        file.close()
        #expect(file.use() == nil)
        let pair = TestSystemCalls.socketPair()
        defer { for raw in [pair.0, pair.1] { close(raw) } }
        #expect(try use?.read(at: 1, count: 1) == [2])
        #expect(use?.isResident(at: 0, count: 2) == true)
        var pages = SplicePipe()
        #expect(try use?.send(to: pair.0, at: 0, count: 2, through: &pages) == 2)
        use = nil
        #expect(throws: Errno(EBADF)) {
            try file.sendInUse(to: pair.0, at: 0, count: 2, through: &pages)
        }
    }

    @Test func `a shared resource is released exactly once when many threads use and close it`()
        throws
    {
        for _ in 0..<200 {
            let count = AtomicCounter()
            let uses = SharedReferenceCount()
            let done = BlockingTestQueue<Void>()
            for _ in 0..<4 {
                try SystemThread(name: "user") {
                    for _ in 0..<50 {
                        _ = uses.count.tryAcquire()
                        if uses.count.release() { count.add() }
                    }
                    if uses.count.close() { count.add() }
                    done.put(())
                }.detach()
            }
            _ = try done.take(4)
            #expect(count.value == 1)
        }
    }
}

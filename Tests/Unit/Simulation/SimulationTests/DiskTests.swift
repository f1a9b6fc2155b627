import Bytes
import Model
import Ports
import SimulatedIO
import Simulation
import Testing

@Suite("SimulatedDisk")
struct DiskTests {
    private let time = VirtualTime(seed: 1)
    private let disk: SimulatedDisk
    private let files: SimulatedFileSystem
    private let path = "/data/file"

    init() throws {
        disk = SimulatedDisk(time: time, seed: 2)
        files = SimulatedFileSystem(disk, SimulatedProcess(host: "10.0.0.1", time: time))
        try files.createDirectory("/data", withParents: true)
        try files.syncDirectory("/")
    }

    private func write(_ text: String) throws -> any File {
        let file = try files.open(path, .create)
        try files.syncDirectory("/data")
        try file.write([SharedBytes(utf8: text)], at: 0)
        return file
    }

    @Test func `fsynced data survives a power loss`() throws {
        try write("kept").sync()
        disk.losePower()
        #expect(disk.bytes(of: path)?.utf8 == "kept")
    }

    @Test(arguments: [false, true])
    func `the bytes of a failed fsync survive a power loss only if they are written again`(
        isWrittenAgain: Bool
    ) throws {
        let file = try write("lost")
        disk.failsSyncs = true
        #expect(throws: FileError.self) { try file.sync() }
        disk.recover()
        if isWrittenAgain { try file.write([SharedBytes(utf8: "lost")], at: 0) }
        try file.write([SharedBytes(utf8: "kept")], at: 4)
        try file.sync()
        disk.writeBack()
        #expect(disk.bytes(of: path)?.utf8 == "lostkept")
        disk.losePower()
        #expect(disk.bytes(of: path)?.utf8 == (isWrittenAgain ? "lostkept" : "\0\0\0\0kept"))
    }

    @Test
    func
        `a file that was moved to another directory does not return after both directories are synced`()
        throws
    {
        try files.createDirectory("/other", withParents: true)
        try files.syncDirectory("/")
        try files.open(path, .create).sync()
        try files.rename(path, to: "/other/file")
        for directory in ["/other", "/data"] { try files.syncDirectory(directory) }
        disk.losePower()
        #expect(disk.paths == ["/other/file"])
    }

    /// The test makes hundreds of writes, so that the file's extents are merged several times.
    @Test func `a simulated file returns the latest data after random writes and truncations`()
        throws
    {
        var random = PRNG(seed: 3)
        let file = try write("")
        var expected: [UInt8] = []
        for round in 0..<500 {
            if random.nextInt(20) == 0 {
                let size = random.nextInt(expected.count + 100)
                expected = Array(expected.prefix(size))
                expected += Array(repeating: 0, count: size - expected.count)
                try file.truncate(to: Int64(size))
            }
            let isAppended = random.nextInt(4) > 0
            let start = isAppended ? expected.count : random.nextInt(expected.count + 50)
            let bytes = Array(
                repeating: UInt8(truncatingIfNeeded: round), count: random.nextInt(64))
            let end = start + bytes.count
            if !bytes.isEmpty, end > expected.count {
                expected += Array(repeating: 0, count: end - expected.count)
            }
            if !bytes.isEmpty { expected.replaceSubrange(start..<end, with: bytes) }
            try file.write([SharedBytes(bytes)], at: Int64(start))
            #expect(disk.bytes(of: path) == SharedBytes(expected), "round \(round)")
        }
    }

    @Test func `a disk that ignores fsync reports success but makes nothing durable`() throws {
        let file = try write("unsynced")
        disk.ignoresSyncs = true
        try file.sync()
        #expect(disk.bytes(of: path)?.utf8 == "unsynced")
        #expect(disk.durableBytes(of: path) == .empty)
    }

    @Test func `the next real fsync persists data that an ignored fsync did not`() throws {
        let file = try write("unsynced")
        disk.ignoresSyncs = true
        try file.sync()
        disk.ignoresSyncs = false
        try file.sync()
        #expect(disk.durableBytes(of: path)?.utf8 == "unsynced")
    }

    @Test func `flipping a bit changes both the visible and the durable content of a file`() throws
    {
        let file = try write("a")
        #expect(!disk.flipBit(1, ofByte: 0, in: path))
        try file.sync()
        #expect(disk.flipBit(1, ofByte: 0, in: path))
        #expect(disk.bytes(of: path)?.utf8 == "c")
        #expect(disk.durableBytes(of: path)?.utf8 == "c")
        #expect(!disk.flipBit(1, ofByte: 7, in: path))
    }

    @Test func `a wiped disk has no files or directories`() throws {
        try write("gone").sync()
        disk.wipe()
        #expect(disk.paths.isEmpty)
        #expect(!files.exists("/data"))
    }

    @Test func `an injected file replacement fault affects only matching temporary files`()
        throws
    {
        disk.replacementFault = FileReplacementFault(.write, of: "-checkpoint")
        let rejected = try files.open("/data/a-checkpoint.tmp", .replace)
        #expect(throws: FileError.self) { try rejected.write([SharedBytes(utf8: "a")], at: 0) }
        let taken = try files.open("/data/other.tmp", .replace)
        try taken.write([SharedBytes(utf8: "a")], at: 0)
        try write("a").sync()
        disk.recover()
        try rejected.write([SharedBytes(utf8: "a")], at: 0)
    }

    @Test func `a hung flusher thread does not block other flusher threads`() {
        disk.hang(thread: 1, for: .seconds(2))
        for name in ["/late", "/soon"] {
            files.makeFlusher(for: "/data").perform { [files] in
                do throws(FileError) {
                    try files.createDirectory(name, withParents: true)
                } catch {
                    Issue.record(error)
                }
            }
        }
        time.advance(.seconds(1))
        #expect(!files.exists("/late") && files.exists("/soon"))
        time.advance(.seconds(2))
        #expect(files.exists("/late"))
    }

    @Test func `syncing a file by path makes it durable and fails if the file is missing`() throws {
        _ = try write("kept")
        try files.sync(.file(path))
        #expect(disk.durableBytes(of: path)?.utf8 == "kept")
        #expect(throws: FileError.self) { try files.sync(.file("/data/other")) }
    }

    @Test func `fault injection durably truncates and removes files`() throws {
        try write("abcdef").sync()
        disk.resize(path, to: 2)
        #expect(disk.durableBytes(of: path)?.utf8 == "ab")
        disk.remove(path)
        #expect(disk.paths.isEmpty)
        disk.losePower()
        #expect(disk.paths.isEmpty)
    }
}

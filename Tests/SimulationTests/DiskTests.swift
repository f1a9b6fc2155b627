import Bytes
import Model
import Ports
import Simulation
import Testing

@Suite("A simulated disk")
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

    @Test func `keeps what was synced when the power fails`() throws {
        try write("kept").sync()
        disk.losePower()
        #expect(disk.bytes(of: path)?.utf8 == "kept")
    }

    /// Hundreds of writes, so that what was written is joined several times.
    @Test func `reads what was written last, wherever it was cut`() throws {
        var random = PRNG(seed: 3)
        let file = try write("")
        var expected: [UInt8] = []
        for round in 0..<500 {
            if random.below(20) == 0 {
                let size = random.below(expected.count + 100)
                expected = Array(expected.prefix(size))
                expected += Array(repeating: 0, count: size - expected.count)
                try file.truncate(to: Int64(size))
            }
            let isAppended = random.below(4) > 0
            let start = isAppended ? expected.count : random.below(expected.count + 50)
            let bytes = Array(repeating: UInt8(truncatingIfNeeded: round), count: random.below(64))
            let end = start + bytes.count
            if !bytes.isEmpty, end > expected.count {
                expected += Array(repeating: 0, count: end - expected.count)
            }
            if !bytes.isEmpty { expected.replaceSubrange(start..<end, with: bytes) }
            try file.write([SharedBytes(bytes)], at: Int64(start))
            #expect(disk.bytes(of: path) == SharedBytes(expected), "round \(round)")
        }
    }

    @Test func `that lies keeps nothing for certain, though the sync succeeds`() throws {
        let file = try write("told")
        disk.liesAboutSyncs = true
        try file.sync()
        #expect(disk.bytes(of: path)?.utf8 == "told")
        #expect(disk.durableBytes(of: path) == .empty)
    }

    @Test func `makes durable what it lied about with the next honest sync`() throws {
        let file = try write("told")
        disk.liesAboutSyncs = true
        try file.sync()
        disk.liesAboutSyncs = false
        try file.sync()
        #expect(disk.durableBytes(of: path)?.utf8 == "told")
    }

    @Test func `forgets a bit at rest, for programs and for good`() throws {
        let file = try write("a")
        #expect(!disk.flipBit(1, ofByte: 0, in: path))
        try file.sync()
        #expect(disk.flipBit(1, ofByte: 0, in: path))
        #expect(disk.bytes(of: path)?.utf8 == "c")
        #expect(disk.durableBytes(of: path)?.utf8 == "c")
        #expect(!disk.flipBit(1, ofByte: 7, in: path))
    }

    @Test func `is empty once it was exchanged`() throws {
        try write("gone").sync()
        disk.wipe()
        #expect(disk.paths.isEmpty)
        #expect(!files.exists("/data"))
    }

    @Test func `can refuse to replace some small files, and take all else`() throws {
        disk.replacementFault = ReplacementFault(.write, of: "-checkpoint")
        let refused = try files.open("/data/a-checkpoint.tmp", .replace)
        #expect(throws: FileError.self) { try refused.write([SharedBytes(utf8: "a")], at: 0) }
        let taken = try files.open("/data/other.tmp", .replace)
        try taken.write([SharedBytes(utf8: "a")], at: 0)
        try write("a").sync()
        disk.recover()
        try refused.write([SharedBytes(utf8: "a")], at: 0)
    }

    @Test func `can have a thread that hangs while another goes on`() {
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
        time.pass(.seconds(1))
        #expect(!files.exists("/late") && files.exists("/soon"))
        time.pass(.seconds(2))
        #expect(files.exists("/late"))
    }

    @Test func `syncs a file by its name`() throws {
        _ = try write("kept")
        try files.sync(.file(path))
        #expect(disk.durableBytes(of: path)?.utf8 == "kept")
        #expect(throws: FileError.self) { try files.sync(.file("/data/other")) }
    }

    @Test func `loses a tail or a file behind the back of its users`() throws {
        try write("abcdef").sync()
        disk.resize(path, to: 2)
        #expect(disk.durableBytes(of: path)?.utf8 == "ab")
        disk.remove(path)
        #expect(disk.paths.isEmpty)
        disk.losePower()
        #expect(disk.paths.isEmpty)
    }
}

import LogDirectories
import LogStorage
import Model
import Ports
import TestSupport
import Testing

@testable import Broker
@testable import KRaftServer
@testable import LogManager
@testable import ServerCore

@Suite("Scarce disk space and the disk reserve")
struct DiskReserveTests {
    private final class CallCounter: @unchecked Sendable {
        // SAFETY: each test runs on a single thread.
        var count = 0
    }

    private let full = LogError.file(
        FileError(.noSpace, operation: "write", path: "/data", reason: "full"))

    private func make(
        _ system: MemoryFileSystem, _ calls: CallCounter = CallCounter()
    ) throws -> DiskReserve {
        try system.createDirectory("/data", withParents: true)
        return try DiskReserve(in: "/data", on: system) { calls.count += 1 }
    }

    @Test func `the first write to a full disk releases a step of the reserve and is retried`()
        throws
    {
        let system = MemoryFileSystem()
        let calls = CallCounter()
        let reserve = try make(system, calls)
        try reserve.allocate()
        var attempts = 0
        let written = try reserve.withFallback { () throws(LogError) -> Bool in
            attempts += 1
            guard attempts > 1 else { throw full }
            #expect(calls.count == 1)
            #expect(reserve.missingBytes == reserve.size / 16)
            return true
        }
        #expect(written)
        #expect(attempts == 2)
        #expect(throws: full) {
            try reserve.withFallback { () throws(LogError) in throw full }
        }
        #expect(calls.count == 16)
        #expect(!system.exists("/data/.martlet_reserve"))
    }

    @Test
    func `each purpose leaves a part of the reserve to more important writes, also on restart`()
        throws
    {
        let system = MemoryFileSystem()
        system.free = 256 << 20
        try make(system).allocate()
        let purposes: [DiskReserve.Purpose] = [.coordinatorState, .recovery, .metadata]
        var results: [[Int]] = []
        for purpose in purposes {
            let reserve = try make(system)
            while try reserve.release(for: purpose) {}
            let held = try DiskReserve.size(in: "/data", on: system) ?? 0
            results.append([Int(held >> 20), purposes.count(where: reserve.admits)])
        }
        #expect(results == [[8, 3], [4, 2], [0, 1]])
    }

    @Test func `the scarcer of bytes and inodes determines the pressure on a disk`() {
        let cases: [(bytes: Int64, inodes: Int64?, pressure: FileSystemUsage.Pressure)] = [
            (150, nil, .ample), (149, nil, .low), (99, nil, .critical), (150, 150, .ample),
            (900, 149, .low), (149, 99, .critical), (99, 900, .critical),
        ]
        for (bytes, inodes, pressure) in cases {
            let usage = FileSystemUsage(
                freeBytes: bytes, totalBytes: 1_000,
                inodes: inodes.map { InodeCounts(free: $0, total: 1_000) })
            #expect(usage.pressure == pressure, "\(usage)")
        }
        let large = FileSystemUsage(freeBytes: 6 << 30, totalBytes: 1 << 40, inodes: nil)
        #expect(large.pressure == .ample)
    }

    @Test func `errors other than a full disk do not release the disk reserve`() throws {
        let reserve = try make(MemoryFileSystem())
        try reserve.allocate()
        #expect(throws: LogError.closed) {
            try reserve.withFallback { () throws(LogError) in throw .closed }
        }
        #expect(reserve.missingBytes == 0)
    }

    @Test func `the disk reserve is a fraction of the disk and keeps its size on restart`() throws {
        let system = MemoryFileSystem()
        system.free = 64 << 20
        let first = try make(system)
        #expect(first.size == 4 << 20)
        try first.allocate()
        system.free = 0
        #expect(try make(system).size == 4 << 20)
        #expect(try DiskReserve.size(in: "/data", on: system) == 4 << 20)
    }

    @Test func `a full directory accepts writes only after the disk reserve is restored`() throws {
        let system = MemoryFileSystem()
        system.free = 64 << 20
        let handle = LogDirectoryHandle(
            id: DirectoryID(UUID(high: 1, low: 2)), path: "/data", flusher: TrappingFlusher(),
            background: TrappingFlusher())
        let reserve = try make(system)
        handle.reserve = reserve
        try reserve.allocate()
        #expect(handle.markFull())
        #expect(!handle.markFull())
        while try reserve.release(for: .metadata) {}
        system.free = 4 << 20
        #expect(try !handle.applyMeasurement(FileSystemUsage(at: "/data", on: system)))
        #expect(handle.isFull)
        system.free = 5 << 20
        #expect(try handle.applyMeasurement(FileSystemUsage(at: "/data", on: system)))
        #expect(!handle.isFull)
        #expect(reserve.missingBytes == 0)
    }

    /// In this test, two of the three log directories share a disk.
    @Test func `releasing the disk reserve marks only directories on the same disk as full`() throws
    {
        let loop = VirtualLoop()
        let node = try Node(on: loop)
        let disk = try #require(node.world.fileSystem as? MemoryFileSystem)
        disk.free = 64 << 20
        disk.volumes["/other"] = 2
        let directories = try ["/data", "/data2", "/other"].map { path in
            try disk.createDirectory(path, withParents: true)
            return LockedLogDirectory(
                directory: try LogDirectory(path, on: disk),
                handle: LogDirectoryHandle(
                    id: DirectoryID(UUID(high: 1, low: 2)), path: path, flusher: TrappingFlusher(),
                    background: TrappingFlusher()))
        }
        let handles = directories.map(\.handle)
        let storage = try NodeStorage.open(
            ValidatedLogDirectories(
                clusterID: "test", directories: directories, handles: handles,
                configuration: node.configuration), world: node.world, log: node.log)
        #expect(handles.map(\.isFull) == [false, false, false])
        #expect(try storage.metadata.reserve?.release(for: .metadata) == true)
        #expect(handles.map(\.isFull) == [true, true, false])
    }
}

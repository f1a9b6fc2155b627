import LogDirectories
import LogStorage
import Model
import Ports
import TestSupport
import Testing

@Suite("Updating a checkpoint file")
struct OffsetCheckpointUpdateTests {
    private let system = MemoryFileSystem()
    private let checkpoint: OffsetCheckpoint
    private let offsets: CheckpointEntries = [TopicPartition("orders", 0): Offset(7)]

    init() throws {
        try system.createDirectory("/data", withParents: true)
        checkpoint = OffsetCheckpoint(.highWatermark, in: "/data", on: system)
        try checkpoint.update(offsets)
    }

    @Test func `an update writes the file only if the offsets have changed`() throws {
        system.fault = { operation, _ in operation == "write" ? .failed : nil }
        try checkpoint.update(offsets)
        #expect(throws: FileError.self) { try checkpoint.update([TopicPartition("orders", 0): 8]) }
    }

    @Test func `an update without changes still reports a failed disk`() {
        system.fault = { operation, _ in operation == "sync" ? .failed : nil }
        #expect(throws: FileError.self) { try checkpoint.update(offsets) }
    }

    @Test func `an update replaces a file that has additional bytes`() throws {
        let path = "/data/\(OffsetCheckpoint.Kind.highWatermark.rawValue)"
        let intact = try #require(system.contents(path))
        system.write(intact + [0xFF], to: path)
        try checkpoint.update(offsets)
        #expect(system.contents(path) == intact)
    }
}

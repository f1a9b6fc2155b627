import BackupCore
import Bytes
import LogDirectories
import Model
import Ports
import SimulatedIO
import Testing

@testable import BackupRuntime

/// The files that `martlet restore` of version 0.1.0 writes to a log directory. An expected value must never change
/// (docs/design/formats.md).
@Suite("Frozen files of a restore")
struct RestoreFileFormatTests {
    private let time = VirtualTime(seed: 1)
    private let files: SimulatedFileSystem

    init() throws {
        files = SimulatedFileSystem(
            SimulatedDisk(time: time, seed: 1), SimulatedProcess(host: "node", time: time))
        try files.createDirectory("/data", withParents: true)
    }

    @Test func `the progress file of a restore keeps its name and its contents`() throws {
        // The file stores the bits of its checksum as tabs (1) and spaces (0).
        let checksum = "00100000011110100010111001010101".map { $0 == "1" ? "\t" : " " }.joined()
        let text = "0\n4\nlayout-1 2 3\nlogs 2 9\na-0 4 5\nb-1 6 7\(checksum)\n"
        let file = AtomicFile(fileSystem: files, path: "/data/.martlet_restore")
        try file.replace(with: SharedBytes(utf8: text))
        let progress = try #require(try RestoreProgress.read(in: "/data", on: files))
        #expect(progress.layout == "layout-1" && progress.nextLogID == LogID(9))
        #expect(progress.pointSequence == 2 && progress.nextSequence == 3)
        let logs: [String: RestoreProgress.Log] = [
            "a-0": .init(id: LogID(4), end: Offset(5)), "b-1": .init(id: LogID(6), end: Offset(7)),
        ]
        #expect(progress.logs == logs)

        try files.remove(file.path)
        try progress.write(in: "/data", on: files)
        #expect(try file.read()?.utf8 == text)
    }

    @Test func `the marker file of a restored node keeps its path`() throws {
        try RestoreDirectories(
            nodeID: BrokerID(1), logDirectories: [], metadataDirectory: "/data", on: files
        ).markRestored()
        #expect(files.exists("/data/__cluster_metadata-0/.martlet_restored"))
    }
}

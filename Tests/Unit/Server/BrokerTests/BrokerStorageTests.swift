import Configuration
import Model
import TestSupport
import Testing

@testable import LogManager

@Suite("Replica placement in log directories")
struct BrokerStorageTests {
    private let storage: BrokerStorage

    init() {
        storage = BrokerStorage(
            directories: ["a", "b", "c"].enumerated().map { index, name in
                let path = "/\(name)"
                return LogDirectoryHandle(
                    id: DirectoryID(UUID(high: 7, low: UInt64(index))), path: path,
                    flusher: TrappingFlusher(), background: TrappingFlusher())
            })
    }

    private func place(_ count: Int) -> [String] {
        (0..<count).compactMap { _ in storage.chooseLogDirectory()?.path }
    }

    @Test func `new replicas are placed round-robin across empty log directories`() {
        #expect(place(5) == ["/a", "/b", "/c", "/a", "/b"])
    }

    @Test func `a new replica is placed in the log directory with the fewest replicas`() {
        for _ in 0..<3 { storage.addReplica(storage.directories[0]) }
        storage.addReplica(storage.directories[1])
        #expect(place(6) == ["/c", "/b", "/c", "/b", "/c", "/a"])
        storage.removeReplica(storage.directories[2])
        storage.removeReplica(storage.directories[2])
        #expect(place(2) == ["/c", "/c"])
    }

    @Test func `a cordoned log directory is used only if all directories are cordoned`() {
        let name = TopicPartition("orders", 0)
        storage.setPreferredLogDirectory(storage.directories[0], for: name)
        let paths = (0..<3).map { _ in
            storage.chooseLogDirectory(name, avoiding: CordonedLogDirs("/a, /c"))?.path
        }
        #expect(paths == ["/b", "/b", "/b"])
        #expect(storage.chooseLogDirectory(name, avoiding: CordonedLogDirs("*"))?.path == "/a")
    }

    @Test func `a preferred log directory is used only once and only if it is online`() {
        let name = TopicPartition("orders", 0)
        storage.setPreferredLogDirectory(storage.directories[2], for: name)
        #expect(storage.chooseLogDirectory(name)?.path == "/c")
        #expect(storage.chooseLogDirectory(name)?.path == "/a")
        storage.setPreferredLogDirectory(storage.directories[2], for: name)
        #expect(storage.directories[2].fail())
        #expect(storage.chooseLogDirectory(name)?.path == "/b")
    }

    @Test func `no replica is placed in a failed log directory`() {
        #expect(storage.directories[1].fail())
        #expect(place(3) == ["/a", "/c", "/a"])
        #expect(storage.directory(storage.directories[1].id) == nil)
        for directory in storage.directories { _ = directory.fail() }
        #expect(storage.chooseLogDirectory() == nil)
    }

    @Test
    func
        `a removed log's checkpoint entries are cleared only by a checkpoint started after removal`()
    {
        let directory = storage.directories[0]
        let (first, next) = (TopicPartition("first", 0), TopicPartition("next", 0))
        let before = directory.beginCheckpointRound()
        directory.markCheckpointsStale(first)
        let round = directory.round
        directory.checkpointsWritten(in: before)
        #expect(
            !directory.areStaleEntriesRemoved(since: round), "The write started before the removal."
        )
        let after = directory.beginCheckpointRound()
        directory.markCheckpointsStale(next)
        directory.checkpointsWritten(in: after)
        #expect(directory.areStaleEntriesRemoved(since: round))
        #expect(!directory.hasStaleCheckpoints(first) && directory.hasStaleCheckpoints(next))
    }

    @Test func `removing a replica from an empty log directory crashes the process`() async {
        await #expect(processExitsWith: .failure) {
            let storage = BrokerStorageTests().storage
            storage.removeReplica(storage.directories[0])
        }
    }
}

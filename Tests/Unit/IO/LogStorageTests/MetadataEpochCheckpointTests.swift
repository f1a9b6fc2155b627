import Bytes
import LogDirectories
import Model
import Ports
import Records
import TestSupport
import Testing

@testable import LogStorage

@Suite("The leader epoch checkpoint of the metadata log")
struct MetadataEpochCheckpointTests {
    private static let path = "/data/__cluster_metadata-0"
    private let disk = MemoryFileSystem()
    private let log: PartitionLog

    init() throws {
        try disk.createDirectory("/data", withParents: true)
        try disk.syncDirectory("/")
        log = try PartitionLog.open(.metadata, topicID: .metadata, in: Self.path, on: disk, now: 0)
        try log.createFiles()
        try log.flush()
    }

    private func append(epoch: LeaderEpoch) throws {
        var options = RecordBatchBuilder.Options()
        (options.baseOffset, options.partitionLeaderEpoch) = (log.logEndOffset, epoch)
        var builder = RecordBatchBuilder(options)
        builder.append(timestamp: 0, key: nil, value: nil)
        _ = try log.appendAfterSavingEpochs(replicated: try builder.finish(), now: 0)
    }

    /// Returns the entries that survive `kill -9`, each as `epoch@offset`.
    private func entries() throws -> [String] {
        let entries = try LeaderEpochFile(in: Self.path, on: disk).read() ?? []
        return entries.map { "\($0.epoch.rawValue)@\($0.startOffset.rawValue)" }
    }

    @Test func `a new epoch is in the file before its first batch is flushed`() throws {
        for epoch in [1, 1, 4] as [LeaderEpoch] { try append(epoch: epoch) }
        #expect(try entries() == ["1@0", "4@2"])
    }

    @Test func `a checkpoint makes a new epoch durable`() throws {
        for epoch in [1, 1, 4] as [LeaderEpoch] { try append(epoch: epoch) }
        try log.flush()
        disk.crash()
        #expect(try entries() == ["1@0", "4@2"])
    }

    @Test func `the batches of a new epoch cause no sync`() throws {
        let before = disk.syncs + disk.directorySyncs
        for epoch in [1, 1, 4] as [LeaderEpoch] { try append(epoch: epoch) }
        #expect(disk.syncs + disk.directorySyncs == before)
    }

    @Test
    func `the first append after a truncation removes the truncated epoch from the checkpoint`()
        throws
    {
        for epoch in [1, 4] as [LeaderEpoch] { try append(epoch: epoch) }
        try log.truncate(to: 1, now: 0)
        try append(epoch: 1)
        #expect(try entries() == ["1@0"])
    }

    @Test func `the epoch of a failed append is removed from the checkpoint by the next append`()
        throws
    {
        try append(epoch: 1)
        disk.fault = { operation, path in
            operation == "write" && path.hasSuffix(".log") ? .noSpace : nil
        }
        #expect(throws: LogError.self) { try append(epoch: 4) }
        disk.fault = { _, _ in nil }
        try append(epoch: 1)
        #expect(try entries() == ["1@0"])
    }
}

import Bytes
import Compression
import LogDirectories
import LogStorage
import Model
import Ports
import Records
import TestSupport
import Testing

@testable import StorageTools

/// Encodes a legacy message. The timestamp of format v1 is 1000 plus the offset.
private func message(
    _ offset: Int64, magic: Int8 = 1, attributes: UInt8 = 0, value: SharedBytes? = [118]
) -> [UInt8] {
    var fields = ByteWriter()
    fields.int8(magic)
    fields.integer(attributes)
    if magic == 1 { fields.int64(1000 + offset) }
    fields.int32(-1)
    fields.int32(Int32(value?.count ?? -1))
    fields.bytes(value ?? .empty)
    let body = fields.finish()
    var entry = ByteWriter()
    entry.int64(offset)
    entry.int32(Int32(body.count + 4))
    entry.uint32(RawCompression.crc32(body))
    entry.bytes(body)
    return entry.finish().array
}

private func compressed(
    _ offset: Int64, magic: Int8 = 1, attributes: UInt8 = 0, inner: [Int64]
) throws -> [UInt8] {
    let payload = SharedBytes(inner.flatMap { message($0, magic: magic) })
    return message(
        offset, magic: magic, attributes: attributes | 1,
        value: try CompressionCodec.gzip.compress(payload))
}

private func batch(at offset: Int64, epoch: Int32) -> [UInt8] {
    RecordBatchBuilder.emptyBatch(
        at: Offset(offset), leaderEpoch: LeaderEpoch(epoch), timestamp: Timestamp(1000 + offset)
    ).array
}

@Suite struct LegacyMessageTests {
    private func decode(_ bytes: [UInt8]) throws -> LegacyMessage {
        try LegacyMessage(SharedBytes(bytes))
    }

    @Test func `inner offsets are absolute in format v0 and relative in format v1`() throws {
        let absolute = try decode(compressed(15, magic: 0, inner: [11, 15]))
        let relative = try decode(compressed(15, inner: [1, 5]))
        #expect(absolute.records.map(\.offset.rawValue) == [11, 15])
        #expect(relative.records.map(\.offset.rawValue) == [11, 15])
        #expect(absolute.records.map(\.timestamp.rawValue) == [-1, -1])
        #expect(relative.records.map(\.timestamp.rawValue) == [1001, 1005])
    }

    @Test func `the log append time of a compressed message replaces the inner timestamps`() throws
    {
        let decoded = try decode(compressed(15, attributes: 8, inner: [1, 5]))
        #expect(decoded.timestampType == .logAppendTime)
        #expect(decoded.records.map(\.timestamp.rawValue) == [1015, 1015])
    }

    @Test func `a message with invalid offsets, no records or an unknown codec is rejected`() throws
    {
        let invalid = [
            try compressed(15, inner: [5, 5]), try compressed(3, inner: [1, 5]),
            try compressed(1 << 32, inner: [0, 1 << 31]), try compressed(15, inner: []),
            message(-1), message(.max, magic: 0), message(1, attributes: 4),
        ]
        for bytes in invalid { #expect(throws: InvalidEntry.self) { try decode(bytes) } }
    }

    @Test(
        arguments: [[0x60, 0x40, 0x82], [0x68, 0x40, 1, 0, 0, 0, 0, 0, 0, 0, 0x2c]] as [[UInt8]])
    func `the header checksum of an LZ4 frame is corrected`(header: [UInt8]) {
        let magic: [UInt8] = [4, 0x22, 0x4D, 0x18]
        let broken = SharedBytes(magic + header.dropLast() + [0x1A, 9])
        #expect(LZ4FrameHeader.correctingChecksum(broken).array == magic + header + [9])
    }

    @Test func `a batch that would outgrow its message and the fetch size is split`() throws {
        var random = PRNG(seed: 1)
        let value = SharedBytes((0..<4000).map { _ in UInt8(random.nextInt(256)) })
        let inner = SharedBytes(joining: (0..<2000).map { SharedBytes(message($0, value: value)) })
        // One raw Snappy block finds repetitions across 64 KiB, whereas xerial blocks have only 32 KiB.
        let payload = try RawCompression.snappy(inner)
        let original = message(1999, attributes: 2, value: payload)
        let batches = try decode(original).batches(leaderEpoch: .none)
        #expect(batches.map(\.baseOffset.rawValue) == [0, 1000])
        #expect(batches.map(\.recordCount) == [1000, 1000])
        #expect(batches.allSatisfy { $0.sizeInBytes <= LegacyMessage.batchBytesMax })
    }
}

@Suite struct LogConversionTests {
    private static let directory = "/t-0"

    private func path(_ offset: Int64, _ kind: SegmentFileKind = .log) -> String {
        "\(Self.directory)/\(SegmentFileName(Offset(offset), kind))"
    }

    private func makeLog(_ segments: [Int64: [[UInt8]]], seed: UInt64 = 1) throws
        -> MemoryFileSystem
    {
        let system = MemoryFileSystem(seed: seed)
        try system.createDirectory(Self.directory, withParents: true)
        try system.syncDirectory("/")
        for (base, entries) in segments {
            system.write(entries.flatMap { $0 }, to: path(base))
            system.write([0, 0, 0, 1, 0, 0, 0, 35], to: path(base, .offsetIndex))
        }
        return system
    }

    /// Returns a log whose first segment must be split if a segment holds two batches.
    private func makeTwoSegments(seed: UInt64 = 1) throws -> MemoryFileSystem {
        try makeLog(
            [0: [message(0), message(1), message(3)], 4: [message(4), batch(at: 5, epoch: 2)]],
            seed: seed)
    }

    private func convert(_ system: MemoryFileSystem) throws(LogError) {
        var conversion = LogConversion(in: Self.directory, on: system) { _, _ in }
        conversion.segmentBytesMax = 150
        if let plan = try conversion.plan() { try conversion.run(plan) { _ in } }
    }

    private func files(_ system: MemoryFileSystem) -> [String: [UInt8]?] {
        Dictionary(
            uniqueKeysWithValues: system.names(Self.directory).map {
                ($0, system.contents("\(Self.directory)/\($0)"))
            })
    }

    private func batches(_ system: MemoryFileSystem) throws -> [RecordBatchView] {
        var found: [RecordBatchView] = []
        try ReadOnlyLog(in: Self.directory, on: system).forEachBatch {
            found.append($0)
            return true
        }
        return found
    }

    private func baseOffsets(_ system: MemoryFileSystem, _ kind: SegmentFileKind = .log) -> [Int64]
    {
        system.names(Self.directory).compactMap { SegmentFileName($0) }.filter { $0.kind == kind }
            .map(\.offset.rawValue)
    }

    @Test func `a message after a record batch gets the leader epoch of that batch`() throws {
        let kept = batch(at: 1, epoch: 3)
        let system = try makeLog([0: [message(0)], 1: [kept, message(2)], 3: [message(3)]])
        try convert(system)
        let converted = try batches(system)
        #expect(converted.map(\.partitionLeaderEpoch.rawValue) == [-1, 3, 3, 3])
        #expect(converted[1].bytes.array == kept)
    }

    @Test func `a log without legacy messages is unchanged even if its last write is torn`() throws
    {
        let system = try makeLog([0: [batch(at: 0, epoch: 0), [0, 0, 0]]])
        let before = files(system)
        try convert(system)
        #expect(files(system) == before)
    }

    @Test func `a full segment is split without a gap, and so is its transaction index`() throws {
        let system = try makeTwoSegments()
        let entries: [[UInt8]] = [1, 3].map { marker in (0..<34).map { $0 == 25 ? marker : 0 } }
        system.write(entries[0] + entries[1], to: path(0, .transactionIndex))
        try convert(system)
        #expect(baseOffsets(system) == [0, 2, 4])
        #expect([0, 2].map { system.contents(path($0, .transactionIndex)) } == entries)
    }

    @Test func `a segment is split where its offsets exceed the range of an index`() throws {
        let system = try makeLog([0: [message(0), message(1 << 33)]])
        try convert(system)
        #expect(baseOffsets(system) == [0, 1 << 33])
    }

    @Test func `the conversion removes the manifest and the old indexes`() throws {
        let system = try makeTwoSegments()
        system.write([1], to: "\(Self.directory)/.martlet_manifest.deleted")
        try convert(system)
        #expect(try !ReadOnlyLog(in: Self.directory, on: system).hasManifest)
        #expect(system.contents(path(0, .offsetIndex)) == [])
    }

    @Test func `a corrupt, incomplete or misplaced entry leaves the whole log unchanged`() throws {
        var (flipped, flippedBatch) = (message(1), batch(at: 1, epoch: 0))
        flipped[flipped.count - 1] ^= 1
        flippedBatch[30] ^= 1
        for invalid in [flipped, flippedBatch, Array(message(1).dropLast()), message(0)] {
            let system = try makeLog([0: [message(0), invalid], 2: [message(2)]])
            let before = files(system)
            #expect(throws: LogError.self) { try convert(system) }
            #expect(files(system) == before)
        }
    }

    @Test func `a replacement that differs when it is read back is discarded`() throws {
        let system = try makeLog([0: [message(0)]])
        let before = files(system)
        system.onSync = { [unowned system] in
            system.write(batch(at: 0, epoch: -1), to: path(0) + ".cleaned")
        }
        #expect(throws: LogError.self) { try convert(system) }
        #expect(files(system) == before)
    }

    @Test(arguments: [true, false])
    func `a full disk leaves the segments unchanged and no partial file`(isReported: Bool) throws {
        let system = try makeTwoSegments()
        let before = files(system)
        if isReported { system.free = 200 } else { system.writesUntilFull = 1 }
        #expect(throws: LogError.self) { try convert(system) }
        #expect(files(system) == before)
    }

    @Test(arguments: 1...3 as ClosedRange<UInt64>)
    func `a second run completes a conversion after a power loss at any step`(seed: UInt64) throws {
        let reference = try makeTwoSegments()
        try convert(reference)
        try forEachCrash(seed: seed) { system in
            try convert(system)
            #expect(files(system) == files(reference))
        }
    }

    @Test func `a broker rejects the log or recovers all records after a power loss at any step`()
        throws
    {
        var recoveredCount = 0
        try forEachCrash(seed: 4) { system in
            guard try !ReadOnlyLog(in: Self.directory, on: system).usesLegacyFormat() else {
                return
            }
            // Without the first segment's file, only the recovery of the swap restores the first offsets.
            let log = try PartitionLog.open(
                TopicPartition("t", 0), topicID: nil, in: Self.directory, on: system,
                now: Timestamp(0))
            try log.close()
            #expect(try batches(system).map(\.baseOffset.rawValue) == [0, 1, 3, 4, 5])
            recoveredCount += 1
        }
        #expect(recoveredCount > 5)
    }

    /// Calls `check` with the files after a power loss at each step of a conversion.
    private func forEachCrash(seed: UInt64, _ check: (MemoryFileSystem) throws -> Void) throws {
        for step in 0..<1000 {
            let system = try makeTwoSegments(seed: seed * 1000 + UInt64(step))
            system.stepsUntilCrash = step
            do {
                try convert(system)
                return #expect(step > 40)
            } catch {
                system.crash()
                try check(system)
            }
        }
        Issue.record("the conversion never succeeded")
    }
}

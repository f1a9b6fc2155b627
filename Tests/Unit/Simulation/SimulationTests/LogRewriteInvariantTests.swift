import InvariantChecking
import Model
import SimulatedIO
import Simulation
import TestSupport
import Testing

/// Tests that the checker distinguishes legitimate log rewrites from data loss and corruption.
@Suite("Invariant checks for compacted and corrupt logs")
struct LogRewriteInvariantTests {
    private let fixture: CheckerFixture
    private let topicPartition = TopicPartition("orders", 0)

    init() throws {
        fixture = try CheckerFixture()
        fixture.commit(isr: [1, 2])
    }

    /// Commits three records with two keys on both ISR members, followed by a fourth record in a second segment.
    private func commitKeys() throws {
        for node in 1...2 {
            for (offset, key) in ["a", "b", "a"].enumerated() {
                try fixture.write(node, Int64(offset), key: key)
            }
            try fixture.write(node, 3, key: "c", base: 3)
        }
        fixture.observeReplica(1, end: 4, highWatermark: 4, isCompacted: true)
    }

    /// Writes a `.swap` file with the `kept` records to replace node 2's first segment, and triggers a check.
    private func compact(to kept: [(offset: Int64, key: String)], value: String = "v") throws {
        for (offset, key) in kept {
            try fixture.write(2, offset, value: value, key: key, as: ".swap")
        }
        fixture.commit(isr: [1, 2], partitionEpoch: 1, at: 2)
    }

    @Test func `the checker accepts a compacted replica that has the latest record of each key`()
        throws
    {
        try commitKeys()
        try compact(to: [(1, "b"), (2, "a")])
        fixture.observeReplica(
            2, leads: false, partitionEpoch: 1, end: 4, highWatermark: 4, isCompacted: true)
        #expect(fixture.violated.isEmpty)
    }

    @Test
    func `the checker reports an ISR member whose compaction removed the latest record of a key`()
        throws
    {
        try commitKeys()
        try compact(to: [(2, "a")])
        #expect(fixture.violated == [.candidatesAreComplete])
    }

    @Test func `the checker reports an ISR member whose compaction changed a record`() throws {
        try commitKeys()
        try compact(to: [(1, "b"), (2, "a")], value: "w")
        #expect(fixture.violated == [.candidatesAreComplete])
    }

    @Test func `the checker reports an ISR member that is missing a segment`() throws {
        try commitKeys()
        fixture.disks[1].remove(fixture.segment(3))
        fixture.commit(isr: [1, 2], partitionEpoch: 1, at: 2)
        #expect(fixture.violated == [.candidatesAreComplete])
    }

    @Test func `the checker reports rewritten batches in a log that is not compacted`()
        throws
    {
        for node in 1...2 {
            for offset in 0...2 { try fixture.write(node, Int64(offset)) }
        }
        fixture.observeReplica(1, end: 3, highWatermark: 3)
        try compact(to: [(2, "a")])
        #expect(fixture.violated == [.candidatesAreComplete])
    }

    @Test func `the checker reads a closed segment again after a journal replay has extended it`()
        throws
    {
        for offset in 0...1 { try fixture.write(1, Int64(offset)) }
        try fixture.write(2, 0)
        for node in 1...2 { try fixture.write(node, 2, base: 2) }
        fixture.observeReplica(1, end: 3, highWatermark: 1)
        try fixture.write(2, 1)
        fixture.observeReplica(1, end: 3, highWatermark: 3)
        #expect(fixture.violated.isEmpty)
    }

    /// Commits one batch in a closed segment and one in the active segment, on all three nodes.
    private func commitSealed() throws {
        for node in 1...3 {
            try fixture.write(node, 0)
            try fixture.write(node, 1, base: 1)
        }
        fixture.observeReplica(1, end: 2, highWatermark: 2)
        try fixture.writeRecoveryPoint(2, 1)
    }

    @Test func `the checker tolerates a replica with a flipped bit only until it is repaired`()
        throws
    {
        try commitSealed()
        let batch = try #require(fixture.checker.repairableBatches(topicPartition, on: 2).first)
        #expect(batch.offsets == 0..<1)
        #expect(fixture.disks[1].flipBit(2, ofByte: batch.bytes.lowerBound + 20, in: batch.path))
        fixture.checker.recordCorruption(of: topicPartition, on: 2)
        fixture.commit(isr: [1, 2], partitionEpoch: 1, at: 2)
        // The node has not detected the corruption yet, so this is not a violation.
        #expect(fixture.violated.isEmpty)
        #expect(fixture.checker.unrepairedCorruption(of: [topicPartition]) != nil)
        #expect(fixture.checker.repairableBatches(topicPartition, on: 2).isEmpty)
        // Flipping the bit back simulates a repair, which ends the replica's exemption.
        #expect(fixture.disks[1].flipBit(2, ofByte: batch.bytes.lowerBound + 20, in: batch.path))
        #expect(fixture.checker.unrepairedCorruption(of: [topicPartition]) == nil)
        #expect(fixture.disks[1].flipBit(2, ofByte: batch.bytes.lowerBound + 20, in: batch.path))
        fixture.commit(isr: [1, 2], partitionEpoch: 2, at: 3)
        #expect(fixture.violated == [.candidatesAreComplete])
    }

    @Test func `fault injection never corrupts a batch that another replica lacks`() throws {
        for node in 1...2 {
            try fixture.write(node, 0)
            try fixture.write(node, 1, base: 1)
        }
        fixture.observeReplica(1, end: 2, highWatermark: 2)
        try fixture.writeRecoveryPoint(2, 1)
        #expect(fixture.checker.repairableBatches(topicPartition, on: 2).isEmpty)
    }

    @Test func `fault injection never corrupts a batch above the recovery point`() throws {
        try commitSealed()
        try fixture.writeRecoveryPoint(2, 0)
        #expect(fixture.checker.repairableBatches(topicPartition, on: 2).isEmpty)
    }
}

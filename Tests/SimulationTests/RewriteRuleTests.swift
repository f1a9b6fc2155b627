import Model
import Simulation
import TestSupport
import Testing

/// Tests that the checker distinguishes legitimate log rewrites from data loss and corruption.
@Suite("Checker rules for compacted and corrupt logs")
struct RewriteRuleTests {
    private let stage: CheckerStage
    private let place = TopicPartition("orders", 0)

    init() throws {
        stage = try CheckerStage()
        stage.commit(isr: [1, 2])
    }

    /// Commits three records with two keys on both ISR members, followed by a fourth record in a second segment.
    private func commitKeys() throws {
        for node in 1...2 {
            for (offset, key) in ["a", "b", "a"].enumerated() {
                try stage.write(node, Int64(offset), key: key)
            }
            try stage.write(node, 3, key: "c", base: 3)
        }
        stage.see(1, end: 4, highWatermark: 4, isCompacted: true)
    }

    /// Writes a `.swap` file with the `kept` records to replace node 2's first segment, and triggers a check.
    private func compact(to kept: [(offset: Int64, key: String)], value: String = "v") throws {
        for (offset, key) in kept {
            try stage.write(2, offset, value: value, key: key, as: ".swap")
        }
        stage.commit(isr: [1, 2], partitionEpoch: 1, at: 2)
    }

    @Test func `the checker accepts a compacted replica that has the latest record of each key`()
        throws
    {
        try commitKeys()
        try compact(to: [(1, "b"), (2, "a")])
        stage.see(2, leads: false, partitionEpoch: 1, end: 4, highWatermark: 4, isCompacted: true)
        #expect(stage.broken.isEmpty)
    }

    @Test
    func `the checker reports an ISR member whose compaction removed the latest record of a key`()
        throws
    {
        try commitKeys()
        try compact(to: [(2, "a")])
        #expect(stage.broken == [.candidatesAreComplete])
    }

    @Test func `the checker reports an ISR member whose compaction changed a record`() throws {
        try commitKeys()
        try compact(to: [(1, "b"), (2, "a")], value: "w")
        #expect(stage.broken == [.candidatesAreComplete])
    }

    @Test func `the checker reports an ISR member that is missing a segment`() throws {
        try commitKeys()
        stage.disks[1].remove(stage.segment(3))
        stage.commit(isr: [1, 2], partitionEpoch: 1, at: 2)
        #expect(stage.broken == [.candidatesAreComplete])
    }

    @Test func `the checker reports rewritten batches in a log that is not compacted`()
        throws
    {
        for node in 1...2 {
            for offset in 0...2 { try stage.write(node, Int64(offset)) }
        }
        stage.see(1, end: 3, highWatermark: 3)
        try compact(to: [(2, "a")])
        #expect(stage.broken == [.candidatesAreComplete])
    }

    /// Commits one batch in a closed segment and one in the active segment, on all three nodes.
    private func commitSealed() throws {
        for node in 1...3 {
            try stage.write(node, 0)
            try stage.write(node, 1, base: 1)
        }
        stage.see(1, end: 2, highWatermark: 2)
        try stage.writeRecoveryPoint(2, 1)
    }

    @Test func `the checker exempts a replica with a flipped bit only until it is repaired`() throws
    {
        try commitSealed()
        let batch = try #require(stage.checker.repairable(place, on: 2).first)
        #expect(batch.offsets == 0..<1)
        #expect(stage.disks[1].flipBit(2, ofByte: batch.bytes.lowerBound + 20, in: batch.path))
        stage.checker.noteDamage(of: place, on: 2)
        stage.commit(isr: [1, 2], partitionEpoch: 1, at: 2)
        // The node has not detected the corruption yet, so this is not a violation.
        #expect(stage.broken.isEmpty)
        #expect(stage.checker.damage(of: [place]) != nil)
        #expect(stage.checker.repairable(place, on: 2).isEmpty)
        // Flipping the bit back simulates a repair, which ends the replica's exemption.
        #expect(stage.disks[1].flipBit(2, ofByte: batch.bytes.lowerBound + 20, in: batch.path))
        #expect(stage.checker.damage(of: [place]) == nil)
        #expect(stage.disks[1].flipBit(2, ofByte: batch.bytes.lowerBound + 20, in: batch.path))
        stage.commit(isr: [1, 2], partitionEpoch: 2, at: 3)
        #expect(stage.broken == [.candidatesAreComplete])
    }

    @Test func `a batch that another replica lacks is not a candidate for corruption`() throws {
        for node in 1...2 {
            try stage.write(node, 0)
            try stage.write(node, 1, base: 1)
        }
        stage.see(1, end: 2, highWatermark: 2)
        try stage.writeRecoveryPoint(2, 1)
        #expect(stage.checker.repairable(place, on: 2).isEmpty)
    }

    @Test func `a batch above the recovery point is not a candidate for corruption`() throws {
        try commitSealed()
        try stage.writeRecoveryPoint(2, 0)
        #expect(stage.checker.repairable(place, on: 2).isEmpty)
    }
}

import Bytes
import Model
import Records
import TestSupport
import Testing

@testable import ClientCore
@testable import ClientRuntime
@testable import ClientTools
@testable import Diagnostics
@testable import ToolKit

@Suite("Replica comparison")
struct ReplicaComparisonTests {
    typealias Fingerprint = ReplicaComparison.Fingerprint

    func comparison(_ range: Range<Offset>, mode: ReplicaComparison.Mode = .uncompacted)
        -> ReplicaComparison
    {
        ReplicaComparison(of: [1, 2], range: range, mode: mode)
    }

    func batch(_ offsets: ClosedRange<Offset>, epoch: LeaderEpoch = 3, crc: UInt32 = 9)
        -> Fingerprint
    {
        Fingerprint(offsets: offsets, epoch: epoch, checksums: [crc])
    }

    func record(_ offset: Offset, _ value: String) -> Fingerprint {
        Fingerprint(offset, 5, [nil, SharedBytes(utf8: value)])
    }

    @Test
    func `replica verification fetches from the replicas it has read least until all are compared`()
    {
        var it = comparison(4..<20)
        #expect(it.pendingFetches.map(\.from) == [4, 4])
        #expect(it.add([batch(4...9), batch(10...12)], of: 1, upTo: 13) == nil)
        #expect(it.pendingFetches.map(\.replica) == [2])
        #expect(it.add([batch(4...9)], of: 2, upTo: 10) == nil)
        #expect(it.position == 10)
        #expect(it.pendingFetches.map(\.from) == [10])
        #expect(it.add([batch(10...12), batch(13...25)], of: 2, upTo: 26) == nil)
        #expect(it.add([batch(13...25)], of: 1, upTo: 26) == nil)
        #expect(it.pendingFetches.isEmpty)
        #expect(it.position == 20)
    }

    @Test func `replica verification reports the first batch that differs between replicas`() {
        var it = comparison(0..<9)
        #expect(it.add([batch(0...3), batch(4...8)], of: 1, upTo: 9) == nil)
        let found = it.add([batch(0...3), batch(4...8, crc: 255)], of: 2, upTo: 9)
        #expect(found?.offset == 4)
        #expect(
            found?.message
                == "replica 2 has a batch of offsets 4 to 8, leader epoch 3, checksum ff, replica 1 has a "
                + "batch of offsets 4 to 8, leader epoch 3, checksum 9")
    }

    @Test
    func
        `replica verification reports batches with equal CRCs but different epochs or last offsets`()
    {
        for other in [batch(0...3, epoch: 4), batch(0...2)] {
            var it = comparison(0..<4)
            #expect(it.add([batch(0...3)], of: 1, upTo: 4) == nil)
            #expect(it.add([other], of: 2, upTo: 4)?.offset == 0)
        }
    }

    @Test func `replica verification reports a batch that one replica lacks`() {
        var it = comparison(0..<9)
        #expect(it.add([batch(0...3), batch(4...8)], of: 1, upTo: 9) == nil)
        let found = it.add([batch(4...8)], of: 2, upTo: 9)
        #expect(found?.offset == 0)
        #expect(found?.message.hasPrefix("replica 2 lacks data that replica 1 has") == true)
    }

    @Test func `replica verification ignores offsets beyond the range that all replicas have`() {
        var it = comparison(0..<4)
        #expect(it.add([batch(0...3), batch(4...8)], of: 1, upTo: 9) == nil)
        #expect(it.add([batch(0...3)], of: 2, upTo: 4) == nil)
        #expect(it.pendingFetches.isEmpty)
    }

    @Test
    func `replica verification lets compacted replicas lack records but compares shared records`() {
        var it = comparison(0..<9, mode: .compacted)
        #expect(it.add([record(0, "a"), record(3, "b"), record(8, "c")], of: 1, upTo: 9) == nil)
        #expect(it.add([record(3, "b"), record(5, "x")], of: 2, upTo: 6) == nil)
        #expect(it.add([record(8, "d")], of: 2, upTo: 9)?.offset == 8)
    }

    @Test func `only a missing or thinned batch can be the result of compaction`() {
        var thinned = batch(0...3, crc: 1)
        thinned.hasAllRecords = false
        for (other, expected) in [([], true), ([thinned], true), ([batch(0...3, crc: 1)], false)] {
            var it = comparison(0..<4)
            #expect(it.add([batch(0...3)], of: 1, upTo: 4) == nil)
            #expect(it.add(other, of: 2, upTo: 4)?.mayBeCompaction == expected)
        }
    }

    @Test func `a replica of a formerly compacted topic may lack only records that have a key`() {
        var it = comparison(0..<2, mode: .formerlyCompacted)
        let keyed = Fingerprint(0, 5, [SharedBytes(utf8: "key"), nil])
        #expect(it.add([keyed, record(1, "a")], of: 1, upTo: 2) == nil)
        #expect(it.add([], of: 2, upTo: 2)?.offset == 1)
    }

    @Test func `replica verification distinguishes a null record field from an empty one`() {
        var it = comparison(0..<1, mode: .compacted)
        #expect(it.add([Fingerprint(0, 5, [nil])], of: 1, upTo: 1) == nil)
        #expect(it.add([Fingerprint(0, 5, [SharedBytes.empty])], of: 2, upTo: 1) != nil)
    }
}

@Suite("Output of martlet verify")
struct ReplicaVerificationOutputTests {
    @Test func `replica verification compares the offset range that all replicas have in common`() {
        #expect(ReplicaVerification.intersection([2..<9, 0..<7, 4..<8]) == 4..<7)
        #expect(ReplicaVerification.intersection([5..<9, 0..<3]) == 5..<5)
        #expect(ReplicaVerification.intersection([]).isEmpty)
    }

    @Test func `replica verification prints the matching offset range or each difference`() {
        var outcome = ReplicaVerification.Outcome()
        outcome.compared = [2, 1]
        let place = TopicPartition("t", 0)
        #expect(
            ReplicaVerification.lines(outcome, of: place) == [
                "t-0: replicas 2,1 have no local records"
            ])
        outcome.range = 3..<9
        #expect(
            ReplicaVerification.lines(outcome, of: place)
                == ["t-0: replicas 2,1 agree on offsets 3 to 8"])
        outcome.findings = ["one", "two"]
        #expect(ReplicaVerification.lines(outcome, of: place) == ["t-0: one", "t-0: two"])
    }

    @Test
    func `a tool's progress indicator shows the completed count, the rate and the remaining time`()
    {
        #expect(ProgressIndicator.bar(1, of: 3) == "[##########....................]")
        #expect(ProgressIndicator.bar(0, of: 0).contains(".#") == false)
        #expect(
            ProgressIndicator.line(5, of: 20, "partitions", after: .seconds(10))
                == "5 of 20 partitions, 0.5 per second, 30 s left")
        #expect(
            ProgressIndicator.line(0, of: 20, "partitions", after: .zero) == "0 of 20 partitions")
    }
}

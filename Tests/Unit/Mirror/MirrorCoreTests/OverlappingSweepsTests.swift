import MirrorCore
import Model
import TestSupport
import Testing

struct OverlappingSweepsTests {
    /// Returns the high watermark and the listed producers of each reading that is provably in order. Reading `n` is
    /// sent after `25 × n` ms, and returns `n` as its high watermark or as its producer ID.
    private func ordered(roundTrips: [Int], shortest: Int) -> [String] {
        let partition = TopicPartition("t", 0)
        var sweeps = OverlappingSweeps()
        for (index, roundTrip) in roundTrips.enumerated() {
            let sent = Instant.zero + .milliseconds(25 * index)
            sweeps.record(
                index.isMultiple(of: 2)
                    ? .highWatermarks([partition: Offset(Int64(index))])
                    : .settledProducers([ProducerID(Int64(index))]),
                sent: sent, received: sent + .milliseconds(roundTrip))
        }
        return sweeps.orderedSweeps(shortestRoundTrip: .milliseconds(shortest)).map {
            "\($0.highWatermarks[partition]?.rawValue ?? -1) \($0.settled.map(\.rawValue).sorted())"
        }
    }

    @Test func `all readings are ordered if the link has a steady delay`() {
        #expect(
            ordered(roundTrips: [205, 200, 215, 203, 200], shortest: 200) == [
                "0 []", "2 [1]", "4 [3]",
            ])
    }

    @Test func `a delayed listing is dropped, because it may have run after the next sweep`() {
        #expect(
            ordered(roundTrips: [200, 216, 200, 200, 200], shortest: 200) == [
                "0 []", "2 []", "4 [3]",
            ])
    }

    @Test func `a sweep is dropped if the delayed previous sweep may have run after it`() {
        #expect(
            ordered(roundTrips: [245, 200, 200, 200, 200], shortest: 200) == ["0 []", "4 [3]"])
    }

    @Test func `a nearby broker makes the readings of a distant broker unordered`() {
        #expect(ordered(roundTrips: [200, 200, 200, 200, 200], shortest: 1) == ["0 []"])
    }
}

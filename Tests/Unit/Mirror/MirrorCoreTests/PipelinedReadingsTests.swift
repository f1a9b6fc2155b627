import MirrorCore
import Model
import TestSupport
import Testing

struct PipelinedReadingsTests {
    /// Returns the high watermark and the listed producers of each reading that is provably in order. Reading `n` is
    /// sent after `25 × n` ms, and returns `n` as its high watermark or as its producer ID.
    private func ordered(roundTrips: [Int], shortest: Int) -> [String] {
        let partition = TopicPartition("t", 0)
        var readings = PipelinedReadings()
        for (index, roundTrip) in roundTrips.enumerated() {
            let sent = Instant.zero + .milliseconds(25 * index)
            readings.record(
                index.isMultiple(of: 2)
                    ? .highWatermarks([partition: Offset(Int64(index))])
                    : .producersWithoutPendingMarkers([ProducerID(Int64(index))]),
                sent: sent, received: sent + .milliseconds(roundTrip))
        }
        return readings.orderedReadings(shortestRoundTrip: .milliseconds(shortest)).map {
            let producers = $0.producersWithoutPendingMarkers.map(\.rawValue).sorted()
            return "\($0.highWatermarks[partition]?.rawValue ?? -1) \(producers)"
        }
    }

    @Test func `all readings are ordered if the link has a steady delay`() {
        #expect(
            ordered(roundTrips: [205, 200, 215, 203, 200], shortest: 200) == [
                "0 []", "2 [1]", "4 [3]",
            ])
    }

    @Test func `a delayed producer listing is dropped if it may have run after the next reading`() {
        #expect(
            ordered(roundTrips: [200, 216, 200, 200, 200], shortest: 200) == [
                "0 []", "2 []", "4 [3]",
            ])
    }

    @Test func `a reading is dropped if the delayed previous reading may have run after it`() {
        #expect(
            ordered(roundTrips: [245, 200, 200, 200, 200], shortest: 200) == ["0 []", "4 [3]"])
    }

    @Test func `a nearby broker makes the readings of a distant broker unordered`() {
        #expect(ordered(roundTrips: [200, 200, 200, 200, 200], shortest: 1) == ["0 []"])
    }
}

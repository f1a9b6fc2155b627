import Model
import Testing

@testable import Platform

@Suite("Unverified file ranges")
struct UnverifiedRangesTests {
    @Test func `adjacent unverified byte ranges of a file merge on insert and split on removal`() {
        var ranges = UnverifiedRanges()
        ranges.insert(10..<20)
        ranges.insert(30..<40)
        ranges.insert(20..<25)
        #expect(ranges.ranges == [10..<25, 30..<40])
        ranges.remove(12..<35)
        #expect(ranges.ranges == [10..<12, 35..<40])
        #expect(ranges.overlaps(11..<12))
        #expect(!ranges.overlaps(12..<35))
        #expect(ranges.overlaps(0..<100))
        ranges.insert(0..<100)
        #expect(ranges.ranges == [0..<100])
        ranges.remove(0..<100)
        #expect(ranges.isEmpty)
    }

    @Test func `a file's unverified byte ranges match a reference set under random operations`() {
        var (ranges, places) = (UnverifiedRanges(), Set<Int64>())
        var random = PRNG(seed: 7)
        for _ in 0..<2_000 {
            let start = Int64(random.nextInt(200))
            let range = start..<start + Int64(random.nextInt(20))
            if random.nextInt(2) == 0 {
                ranges.insert(range)
                places.formUnion(range)
            } else {
                ranges.remove(range)
                places.subtract(range)
            }
            #expect((Set(ranges.ranges.flatMap { Array($0) }) == places) as Bool)
            let probe = start..<start + 3
            #expect(ranges.overlaps(probe) == probe.contains { places.contains($0) })
        }
    }

    @Test func `the two closest unverified byte ranges merge when a file has too many ranges`() {
        var ranges = UnverifiedRanges()
        for index in 0..<UnverifiedRanges.countMax {
            ranges.insert(Int64(index * 100)..<Int64(index * 100 + 10))
        }
        ranges.insert(1_015..<1_016)
        #expect(ranges.ranges.count == UnverifiedRanges.countMax)
        #expect(ranges.overlaps(1_012..<1_013))
        #expect(!ranges.overlaps(1_016..<1_100))
    }
}

import Model
import Testing

@Suite("Saturation")
struct SaturationTests {
    @Test func `a saturating conversion from Double to an integer never traps`() {
        let values = [1.9, -1.9, 0x1p63, -0x1p63, 1e300, .infinity, -.infinity, .nan]
        #expect(values.map(Int64.init(saturating:)) == [1, -1, .max, .min, .max, .max, .min, 0])
    }

    @Test func `a string is truncated at a Unicode scalar boundary`() {
        let truncated = (0...6).map { "a😀b".truncated(toBytes: $0) }
        #expect(truncated == ["", "a", "a", "a", "a", "a😀", "a😀b"])
    }

    @Test func `doubling the largest configurable backoff does not overflow`() {
        let largest = Duration.milliseconds(Int64.max)
        #expect(largest.doubled(20, upTo: largest) == largest)
    }
}

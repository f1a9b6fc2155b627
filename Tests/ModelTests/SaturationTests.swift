import Model
import Testing

@Suite("Saturation")
struct SaturationTests {
    @Test func `converts any floating-point value to an integer without trapping`() {
        let values = [1.9, -1.9, 0x1p63, -0x1p63, 1e300, .infinity, -.infinity, .nan]
        #expect(values.map(Int64.init(saturating:)) == [1, -1, .max, .min, .max, .max, .min, 0])
    }

    @Test func `truncates a string at a scalar boundary`() {
        let truncated = (0...6).map { "a😀b".truncated(toBytes: $0) }
        #expect(truncated == ["", "a", "a", "a", "a", "a😀", "a😀b"])
    }

    @Test func `doubles the largest configurable backoff without overflow`() {
        let largest = Duration.milliseconds(Int64.max)
        #expect(largest.doubled(20, upTo: largest) == largest)
    }
}

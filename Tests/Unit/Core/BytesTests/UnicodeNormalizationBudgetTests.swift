import Bytes
import Testing

@Suite("Normalization budget")
struct NormalizationBudgetTests {
    @Test(arguments: ["orders", "gr\u{F6}\u{DF}e", "e\u{301}", "\u{915}\u{94D}\u{937}"])
    func `ordinary text stays within the Unicode normalization limit`(_ word: String) {
        var budget = UnicodeNormalizationBudget()
        let isAccepted = budget.charge(String(repeating: word, count: 10_000))
        #expect(isAccepted)
    }

    @Test(arguments: [0x0301, 0x0F73, 0x1D165] as [UInt32])
    func `many combining marks exceed the Unicode normalization limit`(_ value: UInt32) throws {
        let mark = try #require(Unicode.Scalar(value))
        var budget = UnicodeNormalizationBudget()
        let isAccepted = budget.charge(String(repeating: String(mark), count: 2_000))
        #expect(!isAccepted)
    }

    @Test func `the Unicode normalization limit is cumulative across strings`() {
        let text = String(repeating: "\u{301}", count: 1_000)
        var budget = UnicodeNormalizationBudget()
        let results = [budget.charge(text), budget.charge(text), budget.charge(text)]
        #expect(results == [true, true, false])
    }
}

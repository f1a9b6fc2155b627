import Testing
import TextFormats

@Suite("Edit distance")
struct EditDistanceTests {
    @Test func `the edit distance is nil if it exceeds the given maximum distance`() {
        #expect(EditDistance.levenshtein.between("kitten", "sitting", limit: 3) == 3)
        #expect(EditDistance.levenshtein.between("kitten", "sitting", limit: 2) == nil)
        #expect(EditDistance.levenshtein.between("", "ab", limit: 2) == 2)
    }

    @Test
    func
        `swapping adjacent letters is two Levenshtein edits but one optimal string alignment edit`()
    {
        #expect(EditDistance.levenshtein.between("topci", "topic", limit: 2) == 2)
        #expect(EditDistance.optimalStringAlignment.between("topci", "topic", limit: 1) == 1)
    }
}

import MartletStreams
import MartletStreamsTesting
import Testing

@testable import WordCount

@Suite("Word count example")
struct WordCountTests {
    @Test func `words are counted across lines, ignoring case and punctuation`() throws {
        let driver = try TopologyTestDriver(wordCountTopology())
        let lines = driver.input("lines", key: .string, value: .string)
        let counts = driver.output("word-counts", key: .string, value: .string)

        try lines.pipe(value: "To be, or not")
        try lines.pipe(value: "to be")

        #expect(try counts.readTable() == ["to": "2", "be": "2", "or": "1", "not": "1"])
        let store = try driver.store(named: "counts", as: KeyValueStore<String, Int64>.self)
        #expect(try store.get("be") == 2)
    }
}

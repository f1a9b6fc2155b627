import Testing

@testable import ServerCore

@Suite("The log cleaner's memory limit")
struct CleaningMemoryLimitTests {
    @Test func `the cleaner memory limit may be set to Int.min while a compaction is running`() {
        let memory = CleanerMemoryPool()
        #expect(memory.reserve(1 << 20, of: 8 << 20) == 1 << 20)
        #expect(memory.reserve(1 << 20, of: .min) == nil)
    }
}

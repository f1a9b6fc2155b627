import Model
import Testing

@testable import Platform

@Suite("The pace at which a flusher writes the file system's metadata")
struct MetadataWriteBackPaceTests {
    private let start = Instant.zero + .seconds(1)

    @Test func `syncfs is due after 128 fsyncs in a directory with many busy logs`() {
        var pace = MetadataWriteBackPace()
        let decisions = [127, 1].map { pace.recordSyncs($0, busyLogs: 1_000, now: start) }
        #expect(decisions == [false, true])
    }

    @Test func `syncfs is never due in a directory with few busy logs`() {
        var pace = MetadataWriteBackPace()
        let isDue = pace.recordSyncs(100_000, busyLogs: 127, now: start)
        #expect(!isDue)
    }

    @Test func `a second syncfs waits for the first syncfs and for ten times its duration`() {
        var pace = MetadataWriteBackPace()
        let whileRunning = [0, 300].map {
            pace.recordSyncs(128, busyLogs: 1_000, now: start + .milliseconds($0))
        }
        pace.portionEnded(since: start, now: start + .milliseconds(300))
        let afterwards = [3_299, 3_300].map {
            pace.recordSyncs(1, busyLogs: 1_000, now: start + .milliseconds($0))
        }
        #expect(whileRunning == [true, false] && afterwards == [false, true])
    }
}

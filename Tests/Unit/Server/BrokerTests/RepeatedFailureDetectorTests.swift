import Model
import RequestPipeline
import Testing
import Wire

@Suite("Detection of repeated request failures")
struct RepeatedFailureDetectorTests {
    /// Returns the times in seconds at which the detector reports the requests that fail at `seconds`.
    private func reports(
        at seconds: [Int], latency: Int = 0, resource: String = "orders-0",
        in detector: inout RepeatedFailureDetector
    ) -> [Int] {
        let key = RepeatedFailureDetector.Key(
            api: .fetch, error: .kafkaStorageError, resource: resource)
        return seconds.filter { second in
            let now = Instant.zero + .seconds(second)
            let receivedAt = Instant.zero + .seconds(second - latency)
            return detector.record(key, receivedAt: receivedAt, now: now, durationMin: .seconds(10))
                != nil
        }
    }

    @Test func `a lasting failure is reported after the minimum time and then once per minute`() {
        var detector = RepeatedFailureDetector()
        #expect(reports(at: Array(0...140), in: &detector) == [10, 70, 130])
    }

    @Test func `two short incidents are not reported as one lasting failure`() {
        var detector = RepeatedFailureDetector()
        #expect(reports(at: [0, 0, 1, 1, 2, 20, 20, 21, 21, 22], in: &detector).isEmpty)
    }

    @Test func `requests that fail only after a long timeout are reported`() {
        var detector = RepeatedFailureDetector()
        #expect(reports(at: [30, 30, 60, 60], latency: 30, in: &detector) == [60])
    }

    @Test func `a client that retries slowly is reported`() {
        var detector = RepeatedFailureDetector()
        #expect(reports(at: [0, 30, 60, 90], in: &detector) == [60])
    }

    @Test func `a failure beyond the limit is tracked only after the tracked failures have ended`()
    {
        var detector = RepeatedFailureDetector()
        for index in 0..<RepeatedFailureDetector.trackedMax {
            _ = reports(at: [0], resource: "other-\(index)", in: &detector)
        }
        #expect(reports(at: Array(0...60), in: &detector) == [51])
    }
}

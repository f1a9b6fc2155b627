import ConnectAPI
import ConnectCore
import Model
import Testing

@Suite("Statistics and progress of tasks")
struct TaskReportingTests {
    @Test func `a sample window discards values that are older than 60 seconds`() {
        var window = SampleWindow()
        for (second, value) in [(0, 90.0), (10, 30), (40, 60)] {
            window.record(value, now: Instant.zero + .seconds(second))
        }
        let results = [45, 70, 100].map { second in
            let now = Instant.zero + .seconds(second)
            let summary = window.summary(now: now)
            return [summary?.maximum, summary?.mean, window.rate(now: now)]
        }
        #expect(results == [[90, 60, 4], [60, 60, 2], [nil, nil, 0]])
    }

    @Test func `a task's activity is unchanged after its status is encoded and decoded`() {
        var status = ConnectorOrTaskStatus(.running, workerID: "worker:8083", generation: 3)
        status.activity.progress = TaskProgress(activity: "snapshot", completed: 5, total: 9)
        status.activity.retryCause = "The database is unreachable."
        let record = StatusRecord.job(Job("source", task: 0), status)
        #expect(StatusRecord(record.entry) == record)
    }
}

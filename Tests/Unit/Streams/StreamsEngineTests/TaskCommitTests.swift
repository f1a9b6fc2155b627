import Serialization
import StreamsCore
import Testing

@Suite("Commits and restoration of tasks")
struct TaskCommitTests {
    private let backend = InMemoryBackend()

    /// Returns a standby task over the state that `backend` has committed.
    private func openStandby() throws -> StandbyTask {
        StandbyTask(
            id: TaskFixture.id,
            state: try TaskState(
                stores: TaskFixture.subtopology().stores, persistentBackend: backend))
    }

    private func changelogRecord(count: UInt8, at offset: Int64, key: String? = "k") -> InputRecord
    {
        InputRecord(
            offset: offset, timestamp: 0, key: key.map { Array($0.utf8) },
            value: [0, 0, 0, 0, 0, 0, 0, count])
    }

    @Test
    func `store writes reach the changelog before a commit writes them to the backend`()
        throws
    {
        let fixture = try TaskFixture(backend: backend)
        fixture.process(["1", "1"])
        #expect(fixture.values(in: TaskFixture.changelog).isEmpty)
        _ = try fixture.task.prepareCommit()
        #expect(fixture.values(in: TaskFixture.changelog).count == 1)
        #expect(try TaskState.savedCountAndOffset(in: backend) == (nil, nil))
        try fixture.task.completeCommit(changelogOffsets: [TaskFixture.changelog: 1])
        #expect(try TaskState.savedCountAndOffset(in: backend) == (2, 1))
    }

    @Test func `closing a task during a commit discards the writes since the previous commit`()
        throws
    {
        let fixture = try TaskFixture(backend: backend)
        fixture.process(["1"])
        _ = try fixture.task.prepareCommit()
        try fixture.task.completeCommit(changelogOffsets: [TaskFixture.changelog: 1])
        fixture.process(["1"])
        _ = try fixture.task.prepareCommit()
        try fixture.task.close()
        try fixture.task.state.commit()
        #expect(try TaskState.savedCountAndOffset(in: backend) == (1, 1))
    }

    @Test func `a store that is restored from its source topic saves the committed input offset`()
        throws
    {
        let fixture = try TaskFixture(backend: backend, restoresFromSource: true)
        fixture.process(["1", "1"])
        _ = try fixture.task.prepareCommit()
        // A record that arrives during the commit is not part of the commit.
        try fixture.add(["1"])
        try fixture.task.completeCommit(changelogOffsets: [:])
        #expect(try TaskState.savedCountAndOffset(in: backend) == (2, 2))
        #expect(fixture.collector.records.allSatisfy { $0.topic == "out" })
    }

    @Test
    func `a task commits the offset after a transaction marker although it processed no record`()
        throws
    {
        let task = try TaskFixture(committed: [InputOffset(topic: "in", offset: 4, metadata: "")])
            .task
        try task.add([], toInput: 0, position: 4, lag: 0, now: 0)
        #expect(!task.needsCommit)
        try task.add([], toInput: 0, position: 5, lag: 0, now: 0)
        #expect(task.needsCommit)
        #expect(try task.prepareCommit().map(\.offset) == [5] && !task.needsCommit)
    }

    @Test
    func `a restarted task recovers its stream time from the metadata of its committed offsets`()
        throws
    {
        let fixture = try TaskFixture()
        fixture.process(["1"], timestamp: 70)
        fixture.process(["1"], timestamp: 20)
        let restarted = try TaskFixture(committed: fixture.task.prepareCommit())
        #expect(restarted.task.streamTime == 70)
    }

    @Test func `the metadata of a committed offset is decoded only if it is well formed`() {
        let metadata = CommitMetadata(partitionTime: 9, processorMetadata: ["a": 1, "b": .max])
        #expect(CommitMetadata(encoded: metadata.encoded) == metadata)
        #expect(CommitMetadata(encoded: "AQAAAAAAAAAF") == CommitMetadata(partitionTime: 5))
        let malformed = [
            "", "not base64", "AgAA", "AwAAAAAAAAAF", String(metadata.encoded.dropLast(4)),
        ]
        #expect(malformed.compactMap(CommitMetadata.init(encoded:)).isEmpty)
    }

    @Test func `a committed offset refers to a deleted topic only if the topic has another ID now`()
        throws
    {
        let fixture = try TaskFixture()
        fixture.process(["1"], timestamp: 7)
        let withoutID = try #require(try fixture.task.prepareCommit().first)
        fixture.task.inputTopicIDs = ["in": "old"]
        let withID = try #require(try fixture.task.prepareCommit().first)
        #expect(
            CommitMetadata(encoded: withID.metadata)
                == CommitMetadata(partitionTime: 7, topicID: "old"))
        #expect(["old", "new", nil].map(withID.refersToDeletedTopic) == [false, true, false])
        #expect(!withoutID.refersToDeletedTopic(currentID: "new"))
    }

    @Test func `a task waits max.task.idle.ms for records in an empty input partition`() throws {
        let fixture = try TaskFixture { $0.maxTaskIdle = .milliseconds(100) }
        try fixture.add([], toInput: 1)
        try fixture.add(["1"])
        let processed = try [0, 99, 100].map { try fixture.task.process(limit: 1, now: $0) }
        #expect(processed == [0, 0, 1] && fixture.task.totals.enforcedProcessing == 1)
    }

    @Test func `restoration ignores changelog records below the store's saved offset`()
        throws
    {
        let first = try openStandby()
        try first.restore(
            [changelogRecord(count: 5, at: 3)], from: TaskFixture.changelog, position: 5)
        try first.commit()
        try first.restore(
            [changelogRecord(count: 6, at: 5)], from: TaskFixture.changelog, position: 6)

        let second = try openStandby()
        #expect(second.changelogs.map(\.offset) == [5])
        try second.restore(
            [changelogRecord(count: 1, at: 0)], from: TaskFixture.changelog, position: 1)
        try second.commit()
        #expect(
            try TaskState.savedCountAndOffset(in: backend) == (5, 5) && second.restoredRecords == 0)
    }

    @Test func `restoration applies a changelog tombstone only if the tombstone has a key`() throws
    {
        let standby = try openStandby()
        var tombstone = changelogRecord(count: 0, at: 1)
        tombstone.value = nil
        let records = [
            changelogRecord(count: 1, at: 0), tombstone, changelogRecord(count: 9, at: 2, key: nil),
        ]
        try standby.restore(records, from: TaskFixture.changelog, position: 3)
        try standby.commit()
        #expect(
            try TaskState.savedCountAndOffset(in: backend) == (nil, 3)
                && standby.restoredRecords == 2)
    }

    @Test func `a standby task that becomes active continues counting from its restored state`()
        throws
    {
        let standby = try openStandby()
        try standby.restore(
            [changelogRecord(count: 8, at: 0)], from: TaskFixture.changelog, position: 1)
        try standby.commit()
        let active = try TaskFixture(backend: backend)
        active.process(["1"])
        #expect(active.values(in: "out") == ["9"])
    }

    @Test func `wiping a task's state deletes both its entries and its changelog offset`() throws {
        let standby = try openStandby()
        try standby.restore(
            [changelogRecord(count: 8, at: 0)], from: TaskFixture.changelog, position: 1)
        try standby.commit()
        try standby.state.wipe()
        #expect(try TaskState.savedCountAndOffset(in: backend) == (nil, nil))
    }
}

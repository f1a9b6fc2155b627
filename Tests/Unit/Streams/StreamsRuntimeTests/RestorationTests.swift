import ClientRuntime
import Model
import Serialization
import StreamsCore
import Testing

@testable import StreamsRuntime

struct RestorationTests {
    private let input = TopicPartition("in", 0)

    /// Returns a newly opened task whose store has applied its changelog up to `offset`.
    private func makeRestoringTask(
        _ role: TaskRole = .active, at offset: Int64?, usesSourceTopic: Bool = false
    )
        throws -> ManagedTask
    {
        var topology = Topology()
        let source = try topology.addSource("source", topics: "in", key: .bytes, value: .bytes)
        let store = Stores.keyValue("store", key: .bytes, value: .bytes)
        try topology.addProcessor("table", parents: [source], stores: [store]) {
            (_: ProcessorContext<Never, Never>) in ClosureProcessor<[UInt8], [UInt8]> { _ in }
        }
        if usesSourceTopic { try topology.useSourceTopic("in", asChangelogOf: "store") }
        let subtopology = try TopologyPlan(topology, applicationID: "app").merged
        let state = try TaskState(stores: subtopology.stores, persistentBackend: nil)
        if let offset { state.stores[0].setChangelogOffset(offset, partition: 0) }
        let task = ManagedTask(
            id: StreamTaskID(subtopology: 0, partition: 0), role: role, subtopology: subtopology,
            state: state, uncommittedBytesMax: .max, now: .zero)
        (task.partitions, task.phase) = ([input], .restoring)
        return task
    }

    @Test
    func `an active task starts only after its store has reached the known end of the changelog`()
        throws
    {
        let cases: [(TaskRole, offset: Int64?, end: Int64?, starts: Bool)] = [
            (.active, 5, nil, false), (.active, nil, 1, false), (.active, 4, 5, false),
            (.active, nil, 0, true), (.active, 5, 5, true), (.standby, 5, 5, false),
            (.warmup, 5, 5, false),
        ]
        for (role, offset, end, starts) in cases {
            let task = try makeRestoringTask(role, at: offset)
            task.cursors[0].endOffset = end
            #expect(task.isRestored == starts, "\((role, offset, end))")
        }
    }

    @Test func `only a task that must read its changelog is handed to the state updater`() throws {
        let cases: [(TaskRole, end: Int64?, hasCheckedTopicIDs: Bool, needsUpdater: Bool)] = [
            (.active, 6, true, true), (.active, 5, true, false), (.standby, 5, true, true),
            (.warmup, nil, true, true), (.warmup, nil, false, false),
        ]
        for (role, end, hasCheckedTopicIDs, needsUpdater) in cases {
            let task = try makeRestoringTask(role, at: 5)
            (task.cursors[0].endOffset, task.hasCheckedTopicIDs) = (end, hasCheckedTopicIDs)
            #expect(task.needsUpdater == needsUpdater, "\((role, end, hasCheckedTopicIDs))")
        }
    }

    @Test func `a restored task starts only after the state updater has returned its stores`()
        throws
    {
        let task = try makeRestoringTask(at: 5)
        let restoration = task.handOverRestoration()
        restoration.cursors[0].endOffset = 5
        #expect(restoration.isComplete && !task.isRestored)
        #expect(task.sampleMetrics(now: .zero).changelogs.map(\.endOffset) == [nil])
        task.takeBack(restoration)
        #expect(task.isRestored)
    }

    @Test
    func `local state is invalid if it does not match the current changelog topic`()
        throws
    {
        let cases: [(end: Int64?, isRecreated: Bool, isInvalid: Bool)] = [
            (nil, false, false), (5, false, false), (4, false, true), (9, true, true),
        ]
        for (end, isRecreated, isInvalid) in cases {
            let cursor = try makeRestoringTask(at: 5).cursors[0]
            (cursor.endOffset, cursor.topicID) = (end, TopicID(UUID(high: 1, low: 1)))
            cursor.checkTopicID(.zero)
            cursor.checkTopicID(TopicID(UUID(high: 1, low: isRecreated ? 2 : 1)))
            #expect(cursor.isInvalid == isInvalid, "\((end, isRecreated))")
        }
    }

    @Test func `a store is restored from its source topic only up to the group's committed offset`()
        throws
    {
        let cases: [(committed: Int64?, isInvalid: Bool)] = [
            (7, false), (5, false), (4, true), (nil, true),
        ]
        for (committed, isInvalid) in cases {
            let task = try makeRestoringTask(at: 5, usesSourceTopic: true)
            task.setCommitted(committed.map { [input: CommittedOffset(Offset($0))] } ?? [:])
            #expect(
                task.cursors[0].endOffset == committed ?? 0
                    && task.cursors[0].isInvalid == isInvalid)
        }
    }

    @Test func `the committed offset of a deleted source topic invalidates the topic's store`()
        throws
    {
        let task = try makeRestoringTask(at: 5, usesSourceTopic: true)
        task.topicIDs = ["in": TopicID(UUID(high: 1, low: 2))]
        let metadata = CommitMetadata(partitionTime: 1, topicID: "deleted").encoded
        task.setCommitted([input: CommittedOffset(Offset(7), metadata: metadata)])
        #expect(task.recreatedTopics == ["in"])
        #expect(task.cursors[0].endOffset == 0 && task.cursors[0].isInvalid)
    }
}

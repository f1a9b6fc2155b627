import Bytes
import ConnectAPI
import ConnectCore
import Model
import Testing

private func entry(_ key: String, _ value: String?) -> LogEntry {
    LogEntry(key: SharedBytes(utf8: key), value: value.map(SharedBytes.init(utf8:)))
}

extension ClusterConfigState {
    mutating func append(_ records: [ConfigRecord]) {
        for record in records { apply(record, at: max(offset, 0)) }
    }
}

@Suite("Formats of the internal topics and the offsets file")
struct StorageFormatTests {
    @Test func `config records have the keys and values that Kafka writes`() {
        let cases: [(ConfigRecord, LogEntry)] = [
            (.connector("a-1", ["k": "v"]), entry("connector-a-1", #"{"properties":{"k":"v"}}"#)),
            (.connector("a", nil), entry("connector-a", nil)),
            (.task(Job("a-1", task: 2), [:]), entry("task-a-1-2", #"{"properties":{}}"#)),
            (.commit("a", taskCount: 3), entry("commit-a", #"{"tasks":3}"#)),
            (
                .targetState("a", .stopped),
                entry("target-state-a", #"{"state":"PAUSED","state.v2":"STOPPED"}"#)
            ),
            (.fencing("a", taskCount: 1), entry("tasks-fencing-a", #"{"task-count":1}"#)),
            (.loggerLevel("x", level: "WARN"), entry("logger-cluster-x", #"{"level":"WARN"}"#)),
        ]
        for (record, stored) in cases {
            #expect(record.entry == stored && ConfigRecord(stored) == record)
        }
        for value in [#"{"tasks":-1}"#, #"{"tasks":2147483647}"#, "{", "[]"] {
            #expect(ConfigRecord(entry("commit-a", value)) == nil)
        }
    }

    @Test func `a status record's key is parsed even if the connector name has separators`() {
        let status = ConnectorOrTaskStatus(
            .failed, trace: "t", workerID: "h:1", generation: 4, version: "1")
        let records: [StatusRecord] = [
            .job(Job("a-1"), status), .job(Job("a-1", task: 0), status), .job(Job("a"), nil),
            .topic("t", Job("b:connector-c", task: 1), discoveredAt: Timestamp(5)),
        ]
        for record in records { #expect(StatusRecord(record.entry) == record) }
        #expect(records[3].entry.key.utf8 == "status-topic-t:connector-b:connector-c")
    }

    @Test
    func `task configurations take effect only when a commit record follows the complete set`() {
        var config = ClusterConfigState()
        config.append([.connector("a", [:]), .task(Job("a", task: 1), [:])])
        #expect(config.jobs == [Job("a")])
        config.append([.commit("a", taskCount: 2)])
        #expect(config.jobs == [Job("a")] && config.connectors["a"]?.appliedSettings == nil)
        config.append(ConfigRecord.recordsReplacingTasks(of: "a", [[:], [:]]))
        #expect(config.jobs.count == 3 && config.jobsChangedAt == config.offset)
    }

    @Test func `the tasks of a deleted connector are fenced when its name is used again`() {
        var config = ClusterConfigState()
        config.append(
            [.connector("a", [:])] + ConfigRecord.recordsReplacingTasks(of: "a", [[:], [:]]) + [
                .fencing("a", taskCount: 2)
            ])
        config.append(
            [.connector("a", nil), .connector("a", [:])]
                + ConfigRecord.recordsReplacingTasks(of: "a", [[:]]))
        #expect(config.connectors["a"]?.isFenced == false)
        #expect(config.tasksToFence(of: "a") == [Job("a", task: 0), Job("a", task: 1)])
    }

    @Test func `a source offset is updated under the same key bytes that a Java worker used`()
        throws
    {
        var table = OffsetTable()
        let key = #"["c",{"z":1,"a":"x"}]"#
        table.apply(entry(key, #"{"position":7}"#))
        let partition: SourcePartition = ["a": .string("x"), "z": .int32(1)]
        #expect(table.offsets(of: "c") == [partition: ["position": .int64(7)]])
        #expect(try table.entries(storing: [partition: nil], of: "c") == [entry(key, nil)])
    }

    @Test func `an offsets file decodes to its original entries only if it is complete`() {
        let entries = [entry("k1", "v1"), entry("k2", nil), entry("k3", "")]
        let file = JavaOffsetsFile.encode(entries)
        #expect(JavaOffsetsFile.decode(file) == entries)
        #expect((1..<file.count).allSatisfy { JavaOffsetsFile.decode(file[0..<$0]) == nil })
    }
}

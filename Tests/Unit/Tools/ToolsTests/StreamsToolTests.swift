import Model
import TestSupport
import Testing

@testable import AdminTools
@testable import ClientCore
@testable import ClientRuntime
@testable import ToolKit
@testable import Tools

@Suite("The streams-groups tool")
struct StreamsToolTests {
    typealias Group = StreamsGroupDescription

    static func group(_ members: [Group.Member], _ state: String = "Stable") -> Group {
        Group(
            id: "counts", state: state, epoch: 4, targetEpoch: 3, topologyEpoch: 0,
            subtopologies: [
                Group.Subtopology(id: "0", sources: ["lines"]),
                Group.Subtopology(
                    id: "1", sources: [], repartitionSources: ["counts-words-repartition"],
                    changelogs: ["counts-store-changelog"]),
            ], members: members, coordinator: GroupToolTests.coordinator)
    }

    static let member = Group.Member(
        id: "m-1", clientID: "c", processID: "p", epoch: 3, isClassic: false,
        assignment: Group.Assignment(
            active: [
                Group.Tasks(subtopology: "0", partitions: [0, 1]),
                Group.Tasks(subtopology: "1", partitions: [2]),
                Group.Tasks(subtopology: "gone", partitions: [0]),
            ], standby: [Group.Tasks(subtopology: "1", partitions: [0])]),
        target: Group.Assignment(active: [Group.Tasks(subtopology: "0", partitions: [1])]))

    @Test func `the input partitions of a streams group are derived from its active tasks`() {
        #expect(
            Self.group([Self.member]).activePartitions == [
                TopicPartition("counts-words-repartition", 2), TopicPartition("lines", 0),
                TopicPartition("lines", 1),
            ])
        #expect(Self.group([]).sourceTopics == ["lines"])
    }

    @Test func `streams group members are printed in Kafka's format`() {
        let group = Self.group([Self.member])
        let tasks = "ACTIVE: 0:[0,1]; 1:[2]; gone:[0]; STANDBY: 1:[0]; "
        #expect(
            StreamsGroupReport.members(group, verbose: false) == [
                "GROUP           MEMBER          PROCESS         CLIENT-ID       ASSIGNMENTS",
                "counts          m-1             p               c               " + tasks,
            ])
        #expect(
            StreamsGroupReport.members(group, verbose: true) == [
                "GROUP           TARGET-ASSIGNMENT-EPOCH   TOPOLOGY-EPOCH MEMBER          "
                    + "MEMBER-PROTOCOL MEMBER-EPOCH    PROCESS         CLIENT-ID       ASSIGNMENTS",
                "counts          3                         0              m-1             "
                    + "streams         3               p               c               " + tasks
                    + "TARGET-ACTIVE: 0:[1]; ",
            ])
    }

    @Test func `the streams group state is printed in Kafka's format`() {
        let group = Self.group([Self.member])
        #expect(
            StreamsGroupReport.state(group, verbose: false) == [
                "GROUP           COORDINATOR (ID)          STATE                     #MEMBERS",
                "counts          h:9092 (2)                Stable                    1",
            ])
        #expect(
            StreamsGroupReport.state(group, verbose: true) == [
                "GROUP           COORDINATOR (ID)          STATE                     "
                    + "GROUP-EPOCH     TARGET-ASSIGNMENT-EPOCH   #MEMBERS",
                "counts          h:9092 (2)                Stable                    "
                    + "4               3                         1",
            ])
    }

    @Test func `streams group offsets and lag are printed in Kafka's format`() {
        let rows = [
            StreamsGroupReport.OffsetRow(
                partition: TopicPartition("lines", 0),
                committed: CommittedOffset(7, leaderEpoch: 2), start: 0, end: 10),
            StreamsGroupReport.OffsetRow(
                partition: TopicPartition("lines", 1), committed: nil, start: 4, end: 10),
            StreamsGroupReport.OffsetRow(
                partition: TopicPartition("lines", 2), committed: nil, start: nil, end: nil),
        ]
        #expect(
            StreamsGroupReport.offsets("counts", rows, verbose: false) == [
                "GROUP           TOPIC           PARTITION  OFFSET-LAG",
                "counts          lines           0          3",
                "counts          lines           1          6",
                "counts          lines           2          -",
            ])
        #expect(
            StreamsGroupReport.offsets("counts", rows, verbose: true) == [
                "GROUP           TOPIC           PARTITION  CURRENT-OFFSET  LEADER-EPOCH    "
                    + "LOG-END-OFFSET  OFFSET-LAG     ",
                "counts          lines           0          7               2               "
                    + "10              3              ",
                "counts          lines           1          -               -               "
                    + "10              6              ",
                "counts          lines           2          -               -               "
                    + "-               -              ",
            ])
    }
}

@Suite("Kafka script names")
struct KafkaScriptNameTests {
    /// All scripts in the `bin` directory of Apache Kafka 4.3, and `connect-internal-topics.sh` of 4.4.
    static let kafkaScripts = [
        "connect-distributed.sh", "connect-internal-topics.sh", "connect-mirror-maker.sh",
        "connect-plugin-path.sh",
        "connect-standalone.sh", "kafka-acls.sh", "kafka-broker-api-versions.sh",
        "kafka-client-metrics.sh", "kafka-cluster.sh", "kafka-configs.sh",
        "kafka-console-consumer.sh", "kafka-console-producer.sh",
        "kafka-console-share-consumer.sh", "kafka-consumer-groups.sh",
        "kafka-consumer-perf-test.sh", "kafka-delegation-tokens.sh", "kafka-delete-records.sh",
        "kafka-dump-log.sh", "kafka-e2e-latency.sh", "kafka-features.sh", "kafka-get-offsets.sh",
        "kafka-groups.sh", "kafka-jmx.sh", "kafka-leader-election.sh", "kafka-log-dirs.sh",
        "kafka-metadata-quorum.sh", "kafka-metadata-shell.sh", "kafka-producer-perf-test.sh",
        "kafka-reassign-partitions.sh", "kafka-replica-verification.sh", "kafka-run-class.sh",
        "kafka-server-start.sh", "kafka-server-stop.sh", "kafka-share-consumer-perf-test.sh",
        "kafka-share-groups.sh", "kafka-storage.sh", "kafka-streams-application-reset.sh",
        "kafka-streams-groups.sh", "kafka-topics.sh", "kafka-transactions.sh",
        "kafka-verifiable-consumer.sh", "kafka-verifiable-producer.sh",
        "kafka-verifiable-share-consumer.sh", "trogdor.sh",
    ]

    /// The scripts of Confluent Platform that have no equivalent in Apache Kafka.
    static let confluentScripts = ["avro", "protobuf", "json-schema"].flatMap {
        ["kafka-\($0)-console-producer", "kafka-\($0)-console-consumer"]
    }

    @Test func `every Kafka script name is installed and resolves to a tool`() {
        let scripts = Self.kafkaScripts + Self.confluentScripts
        #expect(ReferenceCommand.names.sorted() == scripts.sorted())
        for script in scripts where script != "kafka-run-class.sh" {
            let name = ToolInvocation.parse(["/opt/kafka/bin/\(script)", "--version"])?.name
            #expect(name.map { script.contains($0) } ?? false, "\(script)")
        }
    }

    @Test func `a Java-only script prints how to run it from Kafka's image`() throws {
        let program = try #require(JavaOnlyProgram.named("trogdor"))
        #expect(
            program.errorMessage.hasSuffix(
                " apache/kafka:\(ProductVersion.kafka) /opt/kafka/bin/trogdor.sh "
                    + "agent -c /mnt/trogdor.conf -n node0"))
        #expect(JavaOnlyProgram.named("topics") == nil)
    }
}

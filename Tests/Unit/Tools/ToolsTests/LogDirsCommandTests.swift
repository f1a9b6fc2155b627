import Model
import TestSupport
import Testing
import TextFormats
@testable import AdminTools
@testable import ClientCore
@testable import ClientRuntime
@testable import ToolKit

@Suite("The log-dirs tool")
struct LogDirsTests {
    private let directories = [
        LogDirectoryDescription(
            path: "/d/\"one\"", error: .none, totalBytes: 10, usableBytes: 5,
            replicas: [
                .init(partition: TopicPartition("t", 0), size: 12, offsetLag: 0, isFuture: false),
                .init(partition: TopicPartition("u", 3), size: 0, offsetLag: 7, isFuture: true),
            ]),
        LogDirectoryDescription(
            path: "/d/two", error: .kafkaStorageError, totalBytes: nil, usableBytes: nil,
            replicas: []),
    ]

    @Test func `log-dirs prints one line of JSON in Kafka's format`() {
        #expect(
            LogDirsCommand.json([(1, directories)], topics: [])
                == #"{"brokers":[{"broker":1,"logDirs":[{"partitions":["#
                + #"{"partition":"t-0","size":12,"offsetLag":0,"isFuture":false},"#
                + #"{"partition":"u-3","size":0,"offsetLag":7,"isFuture":true}],"#
                + #""error":null,"logDir":"/d/\"one\""},{"partitions":[],"#
                + #""error":"org.apache.kafka.common.errors.KafkaStorageException","logDir":"/d/two"}]}],"version":1}"#
        )
    }

    @Test func `log-dirs shows only the requested topics`() {
        let shown = LogDirsCommand.json([(1, directories)], topics: ["u"])
        #expect(shown.contains("u-3"))
        #expect(!shown.contains("t-0"))
    }

    @Test func `log-dirs sorts and deduplicates --broker-list and rejects invalid IDs`() throws {
        #expect(try LogDirsCommand.brokers("3,1,3", of: "broker-list") == [1, 3])
        #expect(try LogDirsCommand.brokers(nil, of: "broker-list") == [])
        for wrong in ["x", "-1", "1;2"] {
            #expect(throws: ToolFailure.self) {
                try LogDirsCommand.brokers(wrong, of: "broker-list")
            }
        }
    }
}

import Bytes
import HTTP
import Model
import Ports
import Telemetry
import Testing
import TextFormats

@testable import ChildSupervision

@Suite("Messages between a node and its child process")
struct ChannelMessageTests {
    private func encoded(_ message: some ChannelMessage) -> SharedBytes {
        var writer = ByteWriter()
        message.write(to: &writer)
        writer.bytes(message.trailingBytes)
        return writer.finish()
    }

    private func transferred<Message: ChannelMessage>(_ message: Message) throws -> Message {
        var reader = ByteReader(encoded(message))
        let decoded = try Message(from: &reader)
        #expect(reader.remaining == 0)
        return decoded
    }

    @Test func `the child process receives the configuration unchanged`() throws {
        var properties = Properties()
        (properties["a"], properties["ü=\n"]) = ("", " secret\\\n")
        var configuration = ChildConfiguration(
            properties: properties, hostName: "h", memoryBytesMax: 1 << 40)
        configuration.registryPorts = [8081, 65_535]
        let message = try transferred(ParentMessage.configure(configuration))
        guard case .configure(let received) = message else { throw InvalidChannelValue("type") }
        #expect(received == configuration)
    }

    @Test func `an update of the change log carries only the new changes, with all their fields`()
        throws
    {
        var change = ClusterChange(time: Timestamp(7))
        change.newController = (Term(3), nil)
        change.brokerEvents = ClusterChange.BrokerEvent.allCases.map { (BrokerID(2), $0) }
        change.inactiveBrokers = [BrokerID(1): .fenced]
        (change.createdTopics, change.deletedTopics) = (["a"], ["b"])
        let brokers = [BrokerID(1), BrokerID(2)]
        let before = ClusterChange.PartitionState(
            leader: BrokerID(1), replicas: brokers, isr: brokers)
        let after = ClusterChange.PartitionState(
            leader: .none, replicas: brokers, isr: [], isReassigning: true)
        change.setTransitions([0, 1].map { (TopicPartition("t", $0), before, after) })
        var (log, copy) = (ClusterChangeLog(), ClusterChangeLog())
        for _ in 0..<3 { log.append(change) }
        log.lastModified = Instant(nanoseconds: 9)

        let sent = ParentMessage.result(queryID: 1, .changes(ChangeLogUpdate(of: log, from: 2)))
        guard case .result(1, .changes(let update)) = try transferred(sent) else {
            throw InvalidChannelValue("type")
        }
        update.apply(to: &copy)
        #expect(update.nextSequence == 3 && copy.lastModified == log.lastModified)
        #expect(copy.changes.map { "\($0)" } == ["\(change)"])
    }

    @Test func `a forwarded probe keeps its headers, its peer and the body of its response`() throws
    {
        let headers = [HTTPHeaderField("Host", "h")]
        let request = try #require(
            HTTPRequest(method: "GET", target: "/metrics?a", headers: headers, peer: "::1"))
        let response = HTTPResponse(status: 503, text: "body")
        guard
            case .query(4, .probe(let forwarded)) = try transferred(
                ChildMessage.query(id: 4, .probe(request))),
            case .result(4, .probe(let returned)) = try transferred(
                ParentMessage.result(queryID: 4, .probe(response)))
        else { throw InvalidChannelValue("type") }
        #expect(
            forwarded.target == "/metrics?a" && forwarded.headers == headers
                && forwarded.peer == "::1")
        #expect(returned.status == 503 && returned.headers == response.headers)
        #expect(returned.bytes == response.bytes)
    }

    @Test func `a truncated message from the child process is an error`() {
        let entry = SchemaIndexEntry(id: 1, guid: UUID(high: 1, low: 2), subject: "s")
        let messages: [ChildMessage] = [
            .heartbeat([RelayedSample(metric: "m", labels: ["l"], value: 1)]),
            .schemaIndex(SchemaIndexUpdate(from: nil, to: [entry])),
            .completed(commandID: 1, failure: "f"),
        ]
        for bytes in messages.map({ encoded($0) }) {
            for count in 0..<bytes.count {
                #expect(throws: (any Error).self) {
                    var reader = ByteReader(bytes[0..<count])
                    _ = try ChildMessage(from: &reader)
                }
            }
        }
    }
}

@Suite("The broker's schema index")
struct SchemaIndexTests {
    private let first = UUID(high: 1, low: 1)
    private let second = UUID(high: 2, low: 2)

    @Test func `an ID stays valid until no context has it under the subject`() {
        let entries = [first, second].map { SchemaIndexEntry(id: 1, guid: $0, subject: "t-value") }
        let index = SchemaIndex()
        index.apply(SchemaIndexUpdate(from: nil, to: Set(entries)))
        index.apply(SchemaIndexUpdate(from: Set(entries), to: [entries[1]]))
        #expect(index.contains(id: 1, under: .exact("t-value")))
        #expect(!index.contains(id: 1, under: .exact("t-key")))
        #expect(!index.contains(guid: first, under: .any))
        #expect(index.contains(guid: second, under: .prefix("t-")))
        index.apply(SchemaIndexUpdate(from: [entries[1]], to: []))
        #expect(!index.contains(id: 1, under: .any))
    }

    @Test func `the first update of a new child process replaces the index`() {
        let index = SchemaIndex()
        for id: Int32 in [1, 2] {
            let entry = SchemaIndexEntry(id: id, guid: nil, subject: "s")
            index.apply(SchemaIndexUpdate(from: nil, to: [entry]))
        }
        #expect(!index.contains(id: 1, under: .any) && index.contains(id: 2, under: .any))
    }

    @Test func `a very long subject matches the longest topic name only as a prefix`() {
        let topic = String(repeating: "t", count: 249)
        let subject = Identifier(topic + "-value" + String(repeating: "x", count: 10_000))
        let entry = SchemaIndexEntry(id: 1, guid: nil, subject: subject)
        let index = SchemaIndex()
        index.apply(SchemaIndexUpdate(from: nil, to: [entry]))
        #expect(entry.subject.utf8.count == 256)
        #expect(index.contains(id: 1, under: .prefix(Identifier(topic + "-"))))
        #expect(!index.contains(id: 1, under: .exact(Identifier(topic + "-value"))))
    }
}

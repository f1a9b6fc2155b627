import Bytes
import LogDirectories
import LogStorage
import Model
import Ports
import TestSupport
import Testing

@Suite("LogDirectory")
struct LogDirectoryTests {
    func makeSystem() throws -> MemoryFileSystem {
        let system = MemoryFileSystem()
        try system.createDirectory("/data", withParents: true)
        return system
    }

    func text(_ system: MemoryFileSystem, _ name: String) -> String? {
        system.contents("/data/" + name).map { String(decoding: $0, as: UTF8.self) }
    }

    @Test func `a log directory can be locked by only one process at a time`() throws {
        let system = try makeSystem()
        let directory = try LogDirectory("/data", on: system)
        do {
            _ = try LogDirectory("/data", on: system)
            Issue.record("locked twice")
        } catch {
            #expect(LogDirectory.errorMessage(for: error, at: "/data").contains("another process"))
        }
        directory.release()
        _ = try LogDirectory("/data", on: system)
    }

    @Test func `a removed or unmounted log directory is detected`() throws {
        let system = try makeSystem()
        let directory = try LogDirectory("/data", on: system)
        #expect(throws: FileError.self) { try directory.checkPresent() }
        system.write([1], to: "/data/meta.properties")
        try directory.checkPresent()
        try system.removeTree("/data")
        #expect(throws: FileError.self) { try directory.checkPresent() }
        // The mount point is still there.
        try system.createDirectory("/data", withParents: false)
        #expect(throws: FileError.self) { try directory.checkPresent() }
    }

    @Test func `subdirectories are classified by name as live, deleted, future or ignored logs`()
        throws
    {
        let system = try makeSystem()
        let id = UUID(high: 1, low: 2)
        let partition = TopicPartition("a-b.c", 12)
        for name in [
            "a-b.c-12", "orders-0", "__cluster_metadata-0", "lost+found", "x-", "-1", "orders-x",
            LogDirectoryName.deleted(partition, id), LogDirectoryName.stray(partition, id),
            "orders-1.0123456789abcdef0123456789abcdef-future",
        ] { try system.createDirectory("/data/" + name, withParents: true) }
        let contents = try LogDirectory("/data", on: system).takeContents()
        #expect(contents.logs.map(\.partition) == [partition, TopicPartition("orders", 0)])
        #expect(contents.logs[0].path == "/data/a-b.c-12")
        #expect(contents.deleted.count == 1)
        #expect(contents.futures.map(\.partition) == [TopicPartition("orders", 1)])
        #expect(contents.ignored.count == 5)
        #expect(contents.cleanShutdown == nil)
    }

    @Test func `the directory name of a deleted log is shortened to 255 bytes`() {
        let long = TopicPartition(Identifier(String(repeating: "t", count: 249)), 2_147_483_647)
        let name = LogDirectoryName.deleted(long, UUID(high: .max, low: .max))
        #expect(name.utf8.count == 255)
        #expect(name.hasSuffix("-2147483647.\(String(repeating: "f", count: 32))-delete"))
    }

    @Test func `offset checkpoints are written as sorted text and read back`() throws {
        let system = try makeSystem()
        let directory = try LogDirectory("/data", on: system)
        let offsets: [TopicPartition: Offset] = [
            TopicPartition("b", 0): 5, TopicPartition("a", 10): 7,
            TopicPartition("a", 2): 1 as Offset,
        ]
        try directory.write(.recoveryPoint, offsets)
        try directory.write(.highWatermark, [:])
        let written = try #require(text(system, "recovery-point-offset-checkpoint"))
        #expect(written.hasPrefix("0\n3\na 2 1\na 10 7\nb 0 5"))
        #expect(
            written.split(separator: "\n").last?.split { $0 == " " || $0 == "\t" } == [
                "b", "0", "5",
            ])
        #expect(text(system, "replication-offset-checkpoint") == "0\n0\n")
        let contents = try directory.takeContents()
        #expect(contents.recoveryPoints == offsets)
        #expect(contents.checkpointState(of: TopicPartition("a", 10)).recoveryPoint == 7)
        #expect(contents.checkpointState(of: TopicPartition("c", 0)).recoveryPoint == 0)
        #expect(contents.checkpointErrors.isEmpty)
    }

    @Test func `a corrupt checkpoint file is reported and treated as empty`() throws {
        for damage in ["\n", "1\n0\n", "0\nx\n", "0\n2\na 0 1\n", "0\n1\na 0\n", "0\n1\na 0 -5\n"] {
            let system = try makeSystem()
            system.write(Array(damage.utf8), to: "/data/recovery-point-offset-checkpoint")
            system.write([0xff, 0xfe], to: "/data/log-start-offset-checkpoint")
            let contents = try LogDirectory("/data", on: system).takeContents()
            #expect(contents.recoveryPoints.isEmpty)
            #expect(contents.checkpointErrors.count == 2)
            #expect(contents.checkpointErrors[0].contains("/data/recovery-point-offset-checkpoint"))
        }
    }

    @Test
    func
        `every flipped bit in a checkpoint is detected, and Kafka's unchecksummed file is accepted`()
        throws
    {
        let system = try makeSystem()
        let directory = try LogDirectory("/data", on: system)
        let offsets: [TopicPartition: Offset] = [
            TopicPartition("orders", 0): 0, TopicPartition("a", 1): 12,
        ]
        try directory.write(.logStart, offsets)
        let path = "/data/log-start-offset-checkpoint"
        let whole = try #require(system.contents(path))
        #expect(try directory.takeContents().logStarts == offsets)
        for bit in 0..<whole.count * 8 {
            var bytes = whole
            bytes[bit / 8] ^= 1 << UInt8(bit % 8)
            system.write(bytes, to: path)
            let contents = try directory.takeContents()
            #expect(contents.checkpointErrors.count == 1, "bit \(bit)")
            #expect(contents.logStarts.isEmpty, "bit \(bit)")
        }
        system.write(Array("0\n2\na 1 12\norders 0 0\n".utf8), to: path)
        #expect(try directory.takeContents().logStarts == offsets)
    }

    @Test func `every truncation of a checkpoint file is detected`() throws {
        let system = try makeSystem()
        let directory = try LogDirectory("/data", on: system)
        try directory.write(.logStart, [TopicPartition("orders", 0): 1234])
        let path = "/data/log-start-offset-checkpoint"
        let withChecksum = try #require(system.contents(path))
        for whole in [withChecksum, Array("0\n1\norders 0 1234\n".utf8)] {
            for length in 1..<whole.count {
                system.write(Array(whole.prefix(length)), to: path)
                let contents = try directory.takeContents()
                #expect(contents.checkpointErrors.count == 1, "length \(length)")
                #expect(contents.logStarts.isEmpty, "length \(length)")
            }
        }
    }

    @Test
    func `a checkpoint file without a checksum marks the log directory as last written by Kafka`()
        throws
    {
        let system = try makeSystem()
        let directory = try LogDirectory("/data", on: system)
        #expect(try !directory.takeContents().wasWrittenByKafka)
        let path = "/data/recovery-point-offset-checkpoint"
        system.write(Array("0\n1\norders 0 7\n".utf8), to: path)
        let orders = TopicPartition("orders", 0)
        system.write([], to: "/data/\(JournalFile.name)")
        let contents = try directory.takeContents()
        #expect(contents.wasWrittenByKafka && !contents.checkpointState(of: orders).expectsManifest)
        try directory.write(.recoveryPoint, [orders: 7])
        #expect(try !directory.takeContents().wasWrittenByKafka)
        #expect(try directory.takeContents().checkpointState(of: orders).expectsManifest)
        try directory.write(.recoveryPoint, [:])
        #expect(try !directory.takeContents().wasWrittenByKafka)
    }

    @Test
    func `a partition listed in a checkpoint file is reported as missing if its log has vanished`()
        throws
    {
        let system = try makeSystem()
        let directory = try LogDirectory("/data", on: system)
        let names = ["there", "gone.1", "gone.2", "deleted.1", String(repeating: "d", count: 249)]
            .map { TopicPartition(Identifier($0), 3) }
        let id = UUID(high: 1, low: 2)
        try system.createDirectory("/data/there-3", withParents: true)
        for name in names[3...] {
            try system.createDirectory(
                "/data/" + LogDirectoryName.deleted(name, id), withParents: true)
        }
        var rows = Dictionary(uniqueKeysWithValues: names.map { ($0, 7 as Offset) })
        rows[TopicPartition("empty", 0)] = 0 as Offset
        rows[names[1]] = nil
        try directory.write(.recoveryPoint, rows)
        try directory.write(.highWatermark, [names[1]: 1, names[0]: 1])
        let contents = try directory.takeContents()
        #expect(contents.missing(from: [names[0]]) == [names[1], names[2]])
        #expect(contents.missing(from: [names[0], names[2]]) == [names[1]], "it was moved")
        // Kafka leaves this file stale after the last log is removed from the directory.
        system.write(Array("0\n1\ngone.1 3 9\n".utf8), to: "/data/replication-offset-checkpoint")
        #expect(try directory.takeContents().missing(from: [names[0]]) == [names[2]])
    }

    @Test func `the clean shutdown marker is removed when it is read at startup`() throws {
        let system = try makeSystem()
        let directory = try LogDirectory("/data", on: system)
        try directory.markCleanShutdown(brokerEpoch: 77)
        #expect(text(system, ".kafka_cleanshutdown") == "{\"version\":0,\"brokerEpoch\":77}")
        #expect(try directory.takeContents().cleanShutdown?.brokerEpoch == 77)
        #expect(try directory.takeContents().cleanShutdown == nil)
        system.write([], to: "/data/.kafka_cleanshutdown")
        #expect(try directory.takeContents().cleanShutdown?.brokerEpoch == BrokerEpoch.none)
    }

    @Test func `meta.properties round-trips and detects a wrong cluster id or node id`() throws {
        let system = try makeSystem()
        #expect(try MetaProperties.read(in: "/data", on: system) == nil)
        let directoryID = DirectoryID(UUID(high: 5, low: 6))
        let written = MetaProperties(
            clusterID: "4L6g3nShT-eMCtK--X86sw", nodeID: 3, directoryID: directoryID)
        try written.write(in: "/data", on: system, now: 1_795_253_019_000)
        #expect(
            text(system, "meta.properties") == """
                #
                #Sat Nov 21 09:23:39 UTC 2026
                cluster.id=4L6g3nShT-eMCtK--X86sw
                directory.id=\(directoryID)
                node.id=3
                version=1

                """)
        #expect(try MetaProperties.read(in: "/data", on: system) == written)
        #expect(
            written.mismatch(clusterID: "4L6g3nShT-eMCtK--X86sw", nodeID: 3, in: "/data") == nil)
        #expect(
            written.mismatch(clusterID: "x", nodeID: 3, in: "/data")!.contains("cluster x") == false
        )
        #expect(written.mismatch(clusterID: "x", nodeID: 3, in: "/data")!.contains("not to x"))
        #expect(
            written.mismatch(clusterID: "4L6g3nShT-eMCtK--X86sw", nodeID: 4, in: "/data")!
                .contains("node 3, not to node 4"))
    }

    @Test(
        arguments: [
            ("abcdefghijklmnopqrstuv", "abcdefghijklmnopqrstug"),
            ("abcdefghijklmnopqrstuv==", "abcdefghijklmnopqrstug"),
            ("4L6g3nShT-eMCtK--X86sw", "4L6g3nShT-eMCtK--X86sw"),
            ("abcdefghijklmnopqrstu!", nil), ("short", nil),
        ] as [(String, String?)])
    func `a cluster ID is normalized as by the storage tool of Kafka 3.6`(
        given: String, stored: String?
    ) {
        #expect(MetaProperties.normalizedClusterID(given) == stored)
    }

    @Test func `meta.properties is parsed with Java's syntax, and invalid contents are rejected`()
        throws
    {
        let system = try makeSystem()
        let text =
            "#\n! note\n\n version : 1\ncluster.id = a\\=b\\u0041\\\n   c\nnode.id 7\nother=x\n"
        system.write(Array(text.utf8), to: "/data/meta.properties")
        let found = try MetaProperties.read(in: "/data", on: system)
        #expect(found?.clusterID == "a=bAc")
        #expect(found?.nodeID == 7)
        for damage in [
            "", "version=2\n", "version=1\nnode.id=1\n", "version=1\ncluster.id=x\n",
            "version=1\ncluster.id=x\nnode.id=-1\n", "version=1\ncluster.id=\\u00\nnode.id=1",
            "version=1\ncluster.id=x\nnode.id=1\ndirectory.id=AAAAAAAAAAAAAAAAAAAAAA\n",
            "version=\\",
        ] {
            system.write(Array(damage.utf8), to: "/data/meta.properties")
            #expect(throws: LogError.self) { try MetaProperties.read(in: "/data", on: system) }
        }
    }
}

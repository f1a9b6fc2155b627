import Bytes
import InternalRecords
import Metadata
import Model
import Platform
import TestSupport
import Testing

@testable import StorageTools

@Suite("The metadata shell")
struct MetadataShellTests {
    static let topicID = UUID(high: 0, low: 1)

    /// Returns a metadata tree with a topic of eleven partitions, a topic config and a SCRAM credential.
    static func tree() throws -> MetadataTree {
        var image = MetadataImage()
        var version = FeatureLevelRecord()
        version.name = FeatureName.metadataVersion
        version.featureLevel = 30
        var topic = TopicRecord()
        topic.name = "orders"
        topic.topicID = topicID
        var records: [MetadataRecord] = [.featureLevel(version), .topic(topic)]
        for number in 0..<Int32(11) {
            var partition = PartitionRecord()
            partition.partitionID = number
            partition.topicID = topicID
            partition.replicas = [1]
            partition.isr = [1]
            partition.leader = 1
            partition.leaderEpoch = 0
            partition.partitionEpoch = 0
            partition.directories = [UUID(high: 0, low: 9)]
            records.append(.partition(partition))
        }
        var config = ConfigRecord()
        config.resourceType = 2
        config.resourceName = "orders"
        config.name = "retention.ms"
        config.value = "60000"
        records.append(.config(config))
        var credential = UserScramCredentialRecord()
        credential.name = "ann"
        credential.mechanism = 1
        credential.iterations = 4096
        credential.salt = [1, 2, 3]
        records.append(.userScramCredential(credential))
        for record in records { _ = try image.apply(record) }
        return MetadataTree(image)
    }

    func session() throws -> MetadataShellSession { MetadataShellSession(try Self.tree()) }

    @Test func `the metadata shell shows the metadata as directories and files`() throws {
        var it = try session()
        #expect(it.run("ls /").lines == ["image", "local"])
        #expect(it.run("cat /image/features/metadata.version").lines == ["30 (4.3-IV0)"])
        #expect(it.run("cat /image/configs/topic/orders/retention.ms").lines == ["60000"])
        #expect(
            it.run("ls /image/topics/byName/orders").lines
                == (0..<11).map { "\($0)" } + ["id", "name"])
        #expect(
            it.run("cat /image/topics/byId/AAAAAAAAAAAAAAAAAAAAAQ/name").lines == ["orders"])
        let partition = it.run("cat /image/topics/byName/orders/10").lines
        #expect(partition.first?.contains("\"partitionId\":10") == true)
        #expect(it.run("ls /image/acls").lines == [])
    }

    @Test func `the metadata shell hides SCRAM keys`() throws {
        var it = try session()
        #expect(
            it.run("tree /image/scram").lines == [
                "scram:", "  SCRAM-SHA-256:", #"    ann: {"iterations":4096,"keys":"[hidden]"}"#,
            ])
    }

    @Test func `cd in the metadata shell resolves relative paths and rejects missing directories`()
        throws
    {
        var it = try session()
        #expect(it.run("pwd").lines == ["/"])
        #expect(it.run("cd image/topics/byName/orders").lines == [])
        #expect(it.run("cd ../../byId/./..").lines == [])
        #expect(it.run("pwd").lines == ["/image/topics"])
        #expect(it.run("cd nowhere").lines == ["cd: nowhere: no such file or directory."])
        #expect(it.run("cd byName/orders/id").isFailure == true)
        #expect(it.run("cd ../../../..").lines == [])
        #expect(it.run("pwd").lines == ["/"])
    }

    @Test func `metadata shell paths may contain glob patterns`() throws {
        var it = try session()
        #expect(it.run("cat /image/topics/*/orders/nam?").lines == ["orders"])
        #expect(it.run("find /image/topics/byName/orders/1*").lines.count == 2)
        #expect(it.run("cat /image/*/nothing*").isFailure == true)
        for (name, pattern) in [("aab", "a*b"), ("ab", "*ab*"), ("abcabd", "*abd"), ("", "*")] {
            #expect(MetadataTree.matchesGlob(name, pattern))
        }
        #expect(!MetadataTree.matchesGlob("abc", "a?"))
        #expect(!MetadataTree.matchesGlob("abc", "*b"))
    }

    @Test(arguments: [
        "cat", "cat /image", "cat nowhere", "ls nowhere", "find nowhere", "fly", "man", "man fly",
        "history x", "cd a b",
    ])
    func `an invalid metadata shell command fails with a one-line error`(_ line: String) throws {
        var it = try session()
        let result = it.run(line)
        #expect(result.isFailure)
        #expect(result.lines.count == 1)
    }

    @Test func `the metadata shell supports history, exit, help and man`() throws {
        var it = try session()
        _ = it.run("pwd")
        _ = it.run("  ")
        #expect(it.run("history").lines == ["1  pwd", "2  history"])
        #expect(it.run("history 1").lines == ["3  history 1"])
        #expect(it.run("exit").shouldExit == true)
        #expect(it.run("help").lines.count == 10)
        #expect(it.run("man ls").lines.first == "usage: ls [PATH...]")
    }

    @Test func `the metadata shell completes commands and paths`() throws {
        var it = try session()
        #expect(it.completions(of: "h") == ["help ", "history "])
        #expect(it.completions(of: "cat /im") == ["cat /image/"])
        #expect(
            it.completions(of: "cat /image/topics/byName/orders/n")
                == ["cat /image/topics/byName/orders/name"])
        _ = it.run("cd /image/topics")
        #expect(it.completions(of: "ls by") == ["ls byId/", "ls byName/"])
        #expect(it.completions(of: "ls nowhere/") == [])
        #expect(it.completions(of: "man c") == ["man cat", "man cd"])
    }
}

@Suite("Tab completion in the metadata shell")
struct MetadataShellCompletionTests {
    @Test func `tab completion inserts the common prefix of the matches`() {
        #expect(MetadataShell.completion(of: "ca", among: ["cat "]) == .insert("t "))
        #expect(
            MetadataShell.completion(of: "ls t", among: ["ls topics/", "ls topicIds/"])
                == .insert("opic"))
    }

    @Test func `tab completion lists the matches if it cannot extend the typed prefix`() {
        #expect(
            MetadataShell.completion(of: "man c", among: ["man cat", "man cd"])
                == .choices(["cat", "cd"]))
    }

    @Test func `tab completion does nothing if there is no match or the word is complete`() {
        #expect(MetadataShell.completion(of: "x", among: []) == .noMatch)
        #expect(MetadataShell.completion(of: "man cd", among: ["man cd"]) == .noMatch)
    }
}

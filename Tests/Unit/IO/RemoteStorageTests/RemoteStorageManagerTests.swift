import Bytes
import Compression
import Model
import Ports
import RemoteStorage
import SimulatedIO
import Testing
import TextFormats

@Suite struct RemoteStorageManagerTests {
    typealias Fixture = RemoteStorageFixture

    private func expectIntactSegment(in fixture: Fixture) throws {
        let manifest = try fixture.manifest()
        let size = fixture.log.count
        #expect(manifest.segmentSize == size && manifest.chunkCount == 4)
        let bounds = [0, 1, 399, 400, 401, 800, size - 1, size, size + 500]
        for start in bounds {
            for end in bounds where end >= start {
                let expected = fixture.log[(start..<end).clamped(to: 0..<size)]
                #expect(
                    try fixture.read(start..<end, of: manifest) == expected, "\(start)..<\(end)")
            }
        }
        for kind in RemoteIndexKind.allCases {
            let expected = fixture.indexes[kind] ?? .empty
            #expect(try fixture.read(kind, of: manifest) == expected, "\(kind)")
            #expect(manifest.hasIndex(kind) == !expected.isEmpty)
        }
    }

    @Test(arguments: Fixture.Variant.allCases)
    func `every range and index of a segment that Aiven's plug-in wrote can be read`(
        variant: Fixture.Variant
    ) throws {
        let fixture = try Fixture(variant)
        fixture.storeRecordedObjects()
        try expectIntactSegment(in: fixture)
    }

    @Test(arguments: Fixture.Variant.allCases)
    func `every range and index of an uploaded segment can be read`(variant: Fixture.Variant) throws
    {
        let fixture = try Fixture(variant)
        let uploaded = try fixture.upload()
        try expectIntactSegment(in: fixture)
        let objects = fixture.store.keys.compactMap { fixture.store[$0] }
        #expect(uploaded.storedBytes == Int64(objects.reduce(0) { $0 + $1.count }))
        let isReadable = String(decoding: objects.flatMap(\.array), as: UTF8.self).contains(
            "order 100")
        #expect(isReadable == !variant.isEncrypted)
    }

    @Test func `a plain upload produces the same bytes and custom metadata as Aiven's plug-in`()
        throws
    {
        let fixture = try Fixture(.plain)
        let metadata = try #require(try fixture.upload().customMetadata)
        for key in [fixture.key(.log), fixture.key(.indexes)] {
            #expect(fixture.store[key] == Fixture.recorded[key], "\(key)")
        }
        // The plug-in writes this member only on Kafka 4, and never reads it.
        let extraMember = #","txnIdxEmpty":false"#
        let recorded = Fixture.recorded[fixture.key(.manifest)]?.utf8
        #expect(
            fixture.store[fixture.key(.manifest)]?.utf8
                == recorded?.replacing(extraMember, with: ""))
        // The fourth byte starts the total size, which is a zigzag varint and includes that member.
        var expected = try #require(Fixture.recorded["plain/custom-metadata"]).array
        expected[3] -= UInt8(2 * extraMember.utf8.count)
        #expect(metadata.array == expected)
    }

    @Test func `the heuristic does not compress a segment whose first batch is compressed`() throws
    {
        let fixture = try Fixture(.compressed)
        let log = try Fixture.makeLog(compression: .gzip)
        try fixture.upload(log)
        #expect(fixture.store[fixture.key(.log)] == log)
        let always = try fixture.makeManager(["compression.heuristic.enabled": "false"])
        try fixture.upload(log, with: always)
        #expect(try fixture.manifest().isTransformed && fixture.read(of: fixture.manifest()) == log)
    }

    @Test(arguments: Fixture.Variant.allCases, ["7", "221", "100000"])
    func `a segment can be read back with any chunk size, even if it is empty`(
        variant: Fixture.Variant, chunkSize: String
    ) throws {
        let fixture = try Fixture(variant)
        for log in [fixture.log, .empty] {
            try fixture.upload(log, with: fixture.makeManager(["chunk.size": chunkSize]))
            #expect(try fixture.read(of: fixture.manifest()) == log)
        }
    }

    @Test func `a segment file with a changed or missing byte is not uploaded`() throws {
        let fixture = try Fixture(.plain)
        let batchSize = fixture.log.count / 6
        // No checksum covers the leader epoch, which is in the bytes 12 to 15 of a batch.
        for index in 0..<fixture.log.count where !(12..<16).contains(index % batchSize) {
            var bytes = fixture.log.array
            bytes[index] ^= 0x10
            #expect(
                failure { try fixture.upload(SharedBytes(bytes)) } == "unreadableContent",
                "\(index)")
        }
        let short = fixture.log[0..<fixture.log.count - 1]
        #expect(failure { try fixture.upload(short) } == "unreadableContent")
        #expect(
            failure { try fixture.upload(short, size: fixture.log.count) } == "unreadableContent")
        #expect(fixture.store.keys.isEmpty)
    }

    @Test func `a manifest exists only together with its data, and a deletion leaves nothing`()
        throws
    {
        let fixture = try Fixture(.plain)
        let (manifestKey, segment) = (fixture.key(.manifest), RemoteSegment(name: Fixture.name))
        (fixture.store.faults.failurePercent, fixture.store.faults.lostResponsePercent) = (15, 15)
        fixture.store.onChange = { [unowned store = fixture.store] _, _ in
            #expect(store[manifestKey] == nil || store.keys.count == 3)
        }
        var outcomes: Set<String?> = []
        for _ in 0..<50 {
            let outcome = failure { try fixture.upload() }
            #expect(outcome != nil || fixture.store.keys.count == 3)
            outcomes.insert(outcome)
            let isDeleted = (0..<100).contains { _ in
                failure {
                    try fixture.wait { try fixture.manager.get().delete(segment, completion: $0) }
                } == nil
            }
            #expect(isDeleted && fixture.store.keys.isEmpty)
        }
        #expect(outcomes == [nil, "unavailable"])
    }

    @Test(arguments: [false, true])
    func `custom metadata locates a segment after a change of the key prefix`(isManifestMoved: Bool)
        throws
    {
        let fixture = try Fixture(.plain)
        fixture.storeRecordedObjects()
        let manager = try fixture.makeManager(["key.prefix": "new-"])
        if isManifestMoved {
            fixture.store[manager.keys.key(.manifest, of: Fixture.name)] =
                fixture.store[fixture.key(.manifest)]
            fixture.store[fixture.key(.manifest)] = nil
        }
        let metadata = Fixture.recorded["plain/custom-metadata"]
        let manifest = try fixture.manifest(customMetadata: metadata, with: manager)
        #expect(try fixture.read(of: manifest) == fixture.log)
        #expect(failure { try fixture.manifest(customMetadata: [2, 0, 9]) } == "corrupt")
        let segment = RemoteSegment(name: Fixture.name, customMetadata: metadata)
        try fixture.wait { manager.delete(segment, completion: $0) }
        #expect(fixture.store.keys.isEmpty)
    }

    @Test func `an encrypted segment can be read only while its key pair is configured`() throws {
        let fixture = try Fixture(.encrypted)
        try fixture.upload()
        func outcome(_ overrides: [String: String]) -> String? {
            failure { try fixture.manifest(with: fixture.makeManager(overrides)) }
        }
        #expect(outcome(["encryption.key.pair.id": "k2", "encryption.key.pairs": "k1, k2"]) == nil)
        #expect(
            outcome(["encryption.key.pair.id": "k2", "encryption.key.pairs": "k2"]) == "encryption")
        #expect(outcome(["encryption.enabled": "false"]) == "encryption")
        let replaced = [
            "encryption.key.pairs.k1.public.key.file": "/keys/other-public.pem",
            "encryption.key.pairs.k1.private.key.file": "/keys/other-private.pem",
        ]
        #expect(outcome(replaced) == "encryption")
    }

    @Test(arguments: ["/keys/other-private.pem", "/keys/public.pem", "/keys/missing.pem"])
    func `a private key that does not belong to the public key is rejected at startup`(path: String)
        throws
    {
        let fixture = try Fixture(.encrypted)
        let overrides = ["encryption.key.pairs.k1.private.key.file": path]
        #expect(failure { try fixture.makeManager(overrides) } == "encryption")
    }

    @Test(arguments: Fixture.Variant.allCases, RemoteObjectKind.allCases)
    func `a truncated object is reported as corrupt, and a missing object as missing`(
        variant: Fixture.Variant, kind: RemoteObjectKind
    ) throws {
        let fixture = try Fixture(variant)
        fixture.storeRecordedObjects()
        let bytes = try #require(fixture.store[fixture.key(kind)])
        let cases =
            [(bytes[0..<bytes.count - 1], "corrupt"), (.empty, "corrupt"), (nil, "noSuchKey")]
            as [(SharedBytes?, String)]
        for (content, expected) in cases {
            fixture.store[fixture.key(kind)] = content
            #expect(failure { try readEverything(in: fixture) } == expected)
        }
    }

    private func readEverything(in fixture: Fixture) throws {
        let manifest = try fixture.manifest()
        _ = try fixture.read(of: manifest)
        for kind in RemoteIndexKind.allCases { _ = try fixture.read(kind, of: manifest) }
    }

    @Test(arguments: [RemoteObjectKind.log, .indexes])
    func `every changed byte of an encrypted object is detected`(kind: RemoteObjectKind) throws {
        let fixture = try Fixture(.both)
        fixture.storeRecordedObjects()
        let (manifest, intact) = (
            try fixture.manifest(), try #require(fixture.store[fixture.key(kind)])
        )
        for index in 0..<intact.count {
            var bytes = intact.array
            bytes[index] ^= 1
            fixture.store[fixture.key(kind)] = SharedBytes(bytes)
            let outcome = failure {
                try [fixture.read(of: manifest)]
                    + RemoteIndexKind.allCases.map { try fixture.read($0, of: manifest) }
            }
            #expect(outcome == "corrupt", "\(index)")
        }
    }

    @Test(arguments: Fixture.Variant.allCases)
    func `a manifest with an extreme or malformed size is reported as corrupt`(
        variant: Fixture.Variant
    ) throws {
        let fixture = try Fixture(variant)
        fixture.storeRecordedObjects()
        let text = try #require(fixture.store[fixture.key(.manifest)]?.utf8)
        let members = [
            "originalChunkSize", "originalFileSize", "transformedChunkSize", "position", "size",
        ]
        for member in members.map({ "\"\($0)\":" }) {
            guard let name = text.firstRange(of: member) else { continue }
            let rest = text[name.upperBound...].drop(while: \.isNumber)
            for value in ["-1", "2147483647", "9223372036854775807", "1e99", "null", "\"1\""] {
                fixture.store[fixture.key(.manifest)] = SharedBytes(
                    utf8: String(text[..<name.upperBound]) + value + rest)
                #expect(
                    failure { try readEverything(in: fixture) } == "corrupt", "\(member)\(value)")
            }
        }
    }

    @Test(
        arguments: [
            [], [0x7F, 0xFF, 0xFF, 0xFF], [0xFF, 0xFF, 0xFF, 0xFF], [0, 0, 0, 0],
            [0, 0, 0, 4, 0, 0, 0, 1, 0, 0, 0, 0, 1],
            [0, 0, 0, 4, 0x7F, 0xFF, 0xFF, 0xFF, 1, 9, 9, 9, 0, 0, 0, 1],
            [0, 0, 0, 4, 0x80, 0, 0, 0, 1, 9, 9, 9, 0, 0, 0, 1],
            [UInt8](repeating: 0, count: 8 << 20),
        ].map { SharedBytes($0 as [UInt8]) })
    func `a manifest with a hostile list of chunk sizes is reported as corrupt`(list: SharedBytes)
        throws
    {
        let fixture = try Fixture(.compressed)
        fixture.storeRecordedObjects()
        let key = fixture.key(.manifest)
        let text = try #require(fixture.store[key]?.utf8)
        let intact = try #require(
            JSONValue(parsing: text)["chunkIndex"]?["transformedChunks"]?.string)
        let hostile = try CompressionCodec.zstd.compress(list).base64
        fixture.store[key] = SharedBytes(utf8: text.replacing(intact, with: hostile))
        #expect(failure { try fixture.manifest() } == "corrupt")
    }

    @Test func `only the keys of segments are parsed, even if names and IDs contain hyphens`() {
        let keys = RemoteObjectKeys(prefix: "p/q-")
        for kind in RemoteObjectKind.allCases {
            let parsed = keys.parse(keys.key(kind, of: Fixture.name))
            #expect(parsed?.name == Fixture.name && parsed?.kind == kind)
        }
        let (key, name) = (keys.key(.log, of: Fixture.name), Fixture.name)
        #expect(
            key.hasPrefix(
                keys.partitionPrefix(topic: name.topic, topicID: name.topicID, partition: 3)))
        for (part, changed) in [
            ("p/q-", "p/r-"), ("p/q-", ""), ("/3/", "/03/"), ("/3/", "/-3/"), ("/3/", "//3/"),
            (".log", ".tmp"), ("/00", "/99"), ("100-", "100_"), ("my-orders", ""),
        ] {
            #expect(keys.parse(key.replacing(part, with: changed)) == nil, "\(changed)")
        }
    }
}

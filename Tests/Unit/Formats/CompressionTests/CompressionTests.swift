import Bytes
import Model
import Synchronization
import Testing

@testable import Compression

@Suite("CompressionCodec")
struct CompressionTests {
    static let compressingCodecs: [CompressionCodec] = [.gzip, .snappy, .lz4, .zstd]

    static func text(_ count: Int) -> SharedBytes {
        let sample = Array("a martlet is the heraldic swift that never lands ".utf8)
        return SharedBytes((0..<count).map { sample[$0 % sample.count] })
    }

    static func noise(_ count: Int, seed: UInt64) -> SharedBytes {
        var random = PRNG(seed: seed)
        return SharedBytes((0..<count).map { _ in UInt8(truncatingIfNeeded: random.next()) })
    }

    @Test(arguments: CompressionCodec.allCases)
    func `every codec decompresses its own output to the original bytes`(codec: CompressionCodec)
        throws
    {
        for count in [0, 1, 100, 32_767, 32_768, 32_769, 65_536, 70_000, 200_000] {
            for input in [Self.text(count), Self.noise(count, seed: UInt64(count))] {
                let compressed = try codec.compress(input)
                #expect(try codec.decompress(compressed, limit: count) == input)
                #expect(try codec.decompress(compressed, limit: .max) == input)
            }
        }
    }

    @Test(arguments: compressingCodecs)
    func `every codec reduces the size of repetitive text`(codec: CompressionCodec) throws {
        #expect(try codec.compress(Self.text(100_000)).count < 10_000)
    }

    @Test(arguments: compressingCodecs)
    func `a codec accepts its valid compression levels and rejects others`(codec: CompressionCodec)
        throws
    {
        let input = Self.text(5_000)
        guard let levels = codec.levels, let standard = codec.defaultLevel else {
            #expect(codec == .snappy)
            #expect(try codec.decompress(codec.compress(input, level: 99), limit: 5_000) == input)
            return
        }
        for level in [levels.lowerBound, levels.upperBound, standard] {
            let compressed = try codec.compress(input, level: level)
            #expect(try codec.decompress(compressed, limit: 5_000) == input)
        }
        for level in [levels.lowerBound - 3, levels.upperBound + 1] {
            #expect(throws: CompressionError.invalidLevel(codec, level: level)) {
                try codec.compress(input, level: level)
            }
        }
    }

    @Test(arguments: CompressionCodec.allCases)
    func `decompression throws limitExceeded when the output exceeds the size limit`(
        codec: CompressionCodec
    ) throws {
        let bomb = try codec.compress(SharedBytes([UInt8](repeating: 0, count: 5_000_000)))
        for limit in [0, 1, 1_000_000, 4_999_999] {
            #expect(throws: CompressionError.limitExceeded(codec, limit: limit)) {
                try codec.decompress(bomb, limit: limit)
            }
        }
        #expect(try codec.decompress(bomb, limit: 5_000_000).count == 5_000_000)
    }

    @Test(arguments: compressingCodecs)
    func `decompression throws when the input is truncated`(codec: CompressionCodec) throws {
        let compressed = try codec.compress(Self.text(100_000))
        for missingBytes in [1, 2, 8, compressed.count / 2, compressed.count - 1] {
            let part = compressed[0..<compressed.count - missingBytes]
            #expect(throws: CompressionError.self) { try codec.decompress(part, limit: 200_000) }
        }
        if codec != .snappy {
            #expect(throws: CompressionError.truncated(codec)) {
                try codec.decompress(compressed[0..<compressed.count - 1], limit: 200_000)
            }
            #expect(throws: CompressionError.truncated(codec)) {
                try codec.decompress(.empty, limit: 10)
            }
        }
    }

    @Test(arguments: compressingCodecs)
    func `decompressing corrupt input never traps or exceeds the output size limit`(
        codec: CompressionCodec
    )
        throws
    {
        var random = PRNG(seed: UInt64(codec.rawValue))
        let limit = 1 << 20
        let seeds = try [Self.text(300), Self.noise(300, seed: 9), Self.text(70_000)].map {
            try codec.compress($0)
        }
        for round in 0..<3_000 {
            var bytes =
                round % 5 == 0
                ? Self.noise(random.nextInt(64), seed: UInt64(round)).array
                : seeds[random.nextInt(seeds.count)].array
            for _ in 0..<random.nextInt(6) where !bytes.isEmpty {
                bytes[random.nextInt(bytes.count)] = UInt8(random.nextInt(256))
            }
            if random.nextInt(4) == 0 { bytes.removeLast(random.nextInt(bytes.count + 1)) }
            if random.nextInt(8) == 0 { bytes += Self.noise(random.nextInt(20), seed: 3).array }
            do throws(CompressionError) {
                let decompressed = try codec.decompress(SharedBytes(bytes), limit: limit)
                #expect(decompressed.count <= limit)
            } catch .libraryFailed(let codec, let code) {
                Issue.record("\(codec) failed with \(code) on damaged input")
            } catch {}
        }
    }

    @Test func `snappy decompresses both raw and xerial-framed input`() throws {
        let text = SharedBytes(utf8: String(repeating: "martlet ", count: 12))
        #expect(try CompressionCodec.snappy.decompress(Self.bareSnappy, limit: 96) == text)
        #expect(try CompressionCodec.snappy.decompress(Self.xerialSnappy, limit: 96) == text)
        let compressed = try CompressionCodec.snappy.compress(text)
        #expect(compressed[0..<16] == Self.xerialSnappy[0..<16])
    }

    @Test func `a snappy block with an impossible declared size is rejected before allocation`() {
        // A length of 4294967295 and one byte of data.
        #expect(throws: CompressionError.corrupt(.snappy)) {
            try CompressionCodec.snappy.decompress(
                [0xff, 0xff, 0xff, 0xff, 0x0f, 0x00], limit: .max - 1)
        }
    }

    @Test(arguments: [CompressionCodec.gzip, .lz4, .zstd])
    func `concatenated frames decompress as one stream`(codec: CompressionCodec) throws {
        let one = try codec.compress(Self.text(1_000))
        let two = try codec.compress(Self.text(49))
        let both = SharedBytes(one.array + two.array)
        #expect(try codec.decompress(both, limit: 1_049).count == 1_049)
        #expect(throws: CompressionError.limitExceeded(codec, limit: 1_048)) {
            try codec.decompress(both, limit: 1_048)
        }
    }

    @Test func `gzip rejects a member whose checksum or length is wrong`() throws {
        let member = try CompressionCodec.gzip.compress(Self.text(1_000)).array
        for index in member.count - 8..<member.count {
            var damaged = member
            damaged[index] ^= 1
            for stream in [damaged, member + damaged, damaged + member] {
                #expect(throws: CompressionError.corrupt(.gzip)) {
                    try CompressionCodec.gzip.decompress(SharedBytes(stream), limit: 2_000)
                }
            }
        }
    }

    @Test func `gzip verifies the checksum of a header that has one`() throws {
        let member = try CompressionCodec.gzip.compress(Self.text(100)).array
        var header = Array(member[..<10])
        header[3] = 2
        let checksum = RawCompression.crc32(of: header[...])
        func stream(_ checksum: UInt32) -> SharedBytes {
            let field = [checksum, checksum >> 8].map { UInt8(truncatingIfNeeded: $0) }
            return SharedBytes([member, header, field, Array(member[10...])].flatMap { $0 })
        }
        #expect(try CompressionCodec.gzip.decompress(stream(checksum), limit: 200).count == 200)
        #expect(throws: CompressionError.corrupt(.gzip)) {
            try CompressionCodec.gzip.decompress(stream(checksum ^ 1), limit: 200)
        }
    }

    /// The member has a correct checksum, and libdeflate decompresses it. Java and librdkafka cannot read it.
    @Test func `gzip rejects a member that uses the reserved length code 286`() {
        let member: SharedBytes = [
            0x1f, 0x8b, 0x08, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0xff, 0x4b, 0x1c, 0x03, 0x00,
            0x56, 0xfa, 0xc2, 0x34, 0x03, 0x01, 0x00, 0x00,
        ]
        #expect(throws: CompressionError.corrupt(.gzip)) {
            try CompressionCodec.gzip.decompress(member, limit: 1_000)
        }
    }

    @Test func `a reused zstd context does not continue an abandoned frame`() throws {
        let text = Self.text(300_000)
        let frame = try CompressionCodec.zstd.compress(text)
        for _ in 0..<10 {
            #expect(throws: CompressionError.truncated(.zstd)) {
                try CompressionCodec.zstd.decompress(frame[0..<frame.count - 3], limit: text.count)
            }
            #expect(try CompressionCodec.zstd.decompress(frame, limit: text.count) == text)
        }
    }

    @Test func `the zstd context pool reuses a context unless the context is large`() throws {
        let calls = Mutex((created: 0, freed: 0, size: 0))
        let pool = unsafe ZstandardContextPool(
            create: {
                calls.withLock { $0.created += 1 }
                return unsafe OpaquePointer(bitPattern: 1)
            }, size: { _ in calls.withLock { $0.size } },
            free: { _ in calls.withLock { $0.freed += 1 } })
        for _ in 0..<3 { try unsafe pool.withContext { _ in } }
        #expect(calls.withLock { [$0.created, $0.freed] } == [1, 0])
        calls.withLock { $0.size = ZstandardContextPool.contextBytesMax + 1 }
        for _ in 0..<3 { try unsafe pool.withContext { _ in } }
        #expect(calls.withLock { [$0.created, $0.freed] } == [3, 3])
    }

    @Test func `an LZ4 frame has 64 KiB independent blocks and no content size`() throws {
        let frame = try CompressionCodec.lz4.compress(Self.text(200_000))
        // Magic, then flags (version 1, independent, nothing else), then the block size id 4.
        #expect(frame[0..<6] == [0x04, 0x22, 0x4d, 0x18, 0x60, 0x40])
    }

    @Test func `a codec is parsed from its compression.type name`() {
        for codec in CompressionCodec.allCases {
            #expect(CompressionCodec(name: codec.name) == codec)
        }
        #expect(CompressionCodec(name: "producer") == nil)
    }

    /// "martlet " repeated twelve times, as raw snappy like librdkafka sends it. Generated with python-snappy.
    static let bareSnappy: SharedBytes = [
        0x60, 0x1c, 0x6d, 0x61, 0x72, 0x74, 0x6c, 0x65, 0x74, 0x20, 0xfe, 0x08, 0x00, 0x5e, 0x08,
        0x00,
    ]

    /// "martlet " repeated twelve times, as Snappy with xerial framing. Generated with kafka-python.
    static let xerialSnappy: SharedBytes = [
        0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0x00, 0x00, 0x00, 0x00, 0x01, 0x00, 0x00, 0x00,
        0x01, 0x00, 0x00, 0x00, 0x10, 0x60, 0x1c, 0x6d, 0x61, 0x72, 0x74, 0x6c, 0x65, 0x74, 0x20,
        0xfe, 0x08, 0x00, 0x5e, 0x08, 0x00,
    ]
}

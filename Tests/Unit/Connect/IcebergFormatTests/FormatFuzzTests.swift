import Glibc
import Model
import SchemaFormats
import Testing

@testable import IcebergFormat

/// Feeds corrupt files to the readers, which must return or throw, and never trap.
@Suite struct FormatFuzzTests {
    // SAFETY: The string is copied at once, and no test changes the environment.
    static let seedCount =
        unsafe getenv("MARTLET_FUZZ_SEEDS").flatMap { unsafe UInt64(String(cString: $0)) } ?? 200
    private let table: SampleTable
    private let files: (manifest: [UInt8], list: [UInt8])

    init() throws {
        var table = try SampleTable(version: 3)
        files = try table.commit { writer in
            for id: Int32 in 0..<20 { try writer.add(SampleTable.file(id)) }
        }
        self.table = table
    }

    /// Calls `read` with one mutation of `original` for each seed, and expects that it rejects some of them.
    private func fuzz(_ original: [UInt8], read: ([UInt8]) throws -> Void) throws {
        try read(original)
        var rejected = 0
        for seed in 0..<Self.seedCount {
            var state = seed
            func next(below limit: Int) -> Int {
                state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
                return Int(((state ^ state >> 29) &* 0xbf58_476d_1ce4_e5b9) >> 33) % limit
            }
            var bytes = original
            // Half of the mutations hit the end of the file, where the records follow the long header.
            let position =
                bytes.count - 1 - next(below: seed % 2 == 0 ? bytes.count : min(bytes.count, 150))
            switch next(below: 5) {
            case 0: bytes.removeSubrange(position...)
            case 1: bytes[position] ^= 1 << next(below: 8)
            case 2: bytes[position] = UInt8(next(below: 256))
            case 3: bytes.insert(contentsOf: "999999999999999999".utf8, at: position)
            default:
                let hugeLong = [0xfe] + [UInt8](repeating: 0xff, count: 8) + [1]
                for (index, byte) in zip(position..<bytes.count, hugeLong) { bytes[index] = byte }
            }
            do { try read(bytes) } catch { rejected += 1 }
        }
        #expect(rejected > 0)
    }

    @Test(arguments: AvroCodec.allCases)
    func `a corrupt Avro container file never causes a trap`(codec: AvroCodec) throws {
        try fuzz(rewritten(files.list, codec: codec)) { bytes in
            var reader = try AvroContainerReader(bytes)
            while try reader.nextBlock() != nil {}
        }
    }

    @Test func `a corrupt manifest never causes a trap`() throws {
        try fuzz(rewritten(files.manifest, codec: .null)) {
            _ = try table.entries(($0, files.list))
        }
    }

    @Test func `a corrupt manifest list never causes a trap`() throws {
        try fuzz(rewritten(files.list, codec: .null)) {
            _ = try table.entries((files.manifest, $0))
        }
    }

    @Test func `corrupt table metadata never causes a trap`() throws {
        try fuzz(table.metadata.bytes) { bytes in
            var table = table
            table.metadata = try TableMetadata(bytes: bytes)
            try table.commit { try $0.add(SampleTable.file(1)) }
        }
    }

    @Test(arguments: [false, true])
    func `a corrupt position delete file or deletion vector never causes a trap`(isVector: Bool)
        throws
    {
        let data = DataFile(path: "s3://b/d", recordCount: 80_000, fileSizeInBytes: 1)
        let positions = try RowPositions([0, 63, 64, 70_000])
        let vector = DeletionVector.write([(data, positions)], path: "p")
        let parquet = try PositionDeletes.write(positions, of: data, path: "p", properties: [:])
        let (original, file) =
            isVector ? (vector.bytes, vector.files[0]) : (parquet.bytes, parquet.file)
        try fuzz(original) { bytes in
            _ = try PositionDeletes.read(file, forDataFile: data.path) {
                Array(bytes[$0.clamped(to: bytes.indices)])
            }
        }
    }

    @Test func `random Roaring bitmaps are decoded exactly, and mutated ones never trap`() throws {
        var errorCount = 0
        for seed in 0..<Self.seedCount {
            var (random, positions) = (PRNG(seed: seed), RowPositions())
            for _ in 0...random.nextInt(6) {
                let (start, step) = (random.nextInt(400_000), 1 + random.nextInt(2))
                for index in 0...random.nextInt(seed % 20 == 0 ? 9_000 : 20) {
                    try positions.insert(start + index * step)
                }
            }
            var bytes = RoaringBitmap.encode(positions)
            #expect(try RoaringBitmap.decode(bytes[...]) == positions, "seed \(seed)")
            bytes[random.nextInt(min(bytes.count, 80))] = UInt8(random.nextInt(256))
            do { _ = try RoaringBitmap.decode(bytes[...]) } catch { errorCount += 1 }
        }
        #expect(errorCount > 0)
    }
}

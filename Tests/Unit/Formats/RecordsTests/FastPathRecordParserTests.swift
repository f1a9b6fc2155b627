import Bytes
import Model
import Testing

@testable import Records

@Suite("Fast-path record parser")
struct FastPathRecordTests {
    /// Generates a record that usually fits the fast path, followed by padding, with up to two corrupted bytes.
    private func record(_ random: inout PRNG) -> SharedBytes {
        var body = ByteWriter()
        body.int8(random.nextInt(20) == 0 ? 1 : 0)
        body.varint(Int32(random.nextInt(100)) - 50)
        body.varint(Int32(random.nextInt(20_000)))
        for bound in [80, 300] {
            let count = random.nextInt(bound) - 1
            body.varint(Int32(count))
            body.zeros(max(count, 0))
        }
        body.varint(random.nextInt(20) == 0 ? 2 : 0)
        let bytes = body.finish()
        var writer = ByteWriter()
        writer.varint(Int32(bytes.count + (random.nextInt(20) == 0 ? 1 : 0)))
        writer.bytes(bytes)
        writer.zeros(random.nextInt(12))
        var array = writer.finish().array
        for _ in 0..<random.nextInt(3) where random.nextInt(2) == 0 {
            array[random.nextInt(min(array.count, 20))] = UInt8(random.nextInt(256))
        }
        return SharedBytes(array)
    }

    @Test func `the fast-path record parser either matches the full parser or consumes no input`()
        throws
    {
        var random = PRNG(seed: 1_224)
        var plainCount = 0
        for _ in 0..<20_000 {
            let bytes = record(&random)
            var reader = ByteReader(bytes)
            guard let plain = FastPathRecordParser(&reader) else {
                #expect(reader.position == 0)
                continue
            }
            plainCount += 1
            var other = ByteReader(bytes)
            let fields = try RecordFields(&other)
            #expect(reader.position == other.position && fields.attributes == 0)
            #expect(plain.timestampDelta == fields.timestampDelta)
            #expect(plain.offsetDelta == fields.offsetDelta && plain.keyLength == fields.keyLength)
        }
        #expect(plainCount > 2_000)
    }
}

import Testing

@testable import Bytes

@Suite("Bytes")
struct BytesTests {
    @Test func `values written by ByteWriter round-trip through ByteReader`() throws {
        var writer = ByteWriter(capacity: 1)
        let longs: [Int64] = [0, 1, -1, 63, -64, 64, .max, .min, 1 << 40]
        let ints: [Int32] = [0, 1, -1, 63, -64, 64, .max, .min]
        for value in longs { writer.int64(value); writer.varlong(value) }
        for value in ints { writer.varint(value); writer.unsignedVarint(UInt32(bitPattern: value)) }
        writer.utf8("martlet")
        writer.bool(true)
        writer.float64(-0.5)

        var reader = ByteReader(writer.finish())
        for value in longs {
            #expect(try reader.int64() == value)
            #expect(try reader.varlong() == value)
        }
        for value in ints {
            #expect(try reader.varint() == value)
            #expect(try reader.unsignedVarint() == UInt32(bitPattern: value))
        }
        #expect(try reader.string(7) == "martlet")
        #expect(try reader.bool())
        #expect(try reader.float64() == -0.5)
        try reader.finish()
    }

    @Test func `ByteReader throws on truncated or malformed input`() {
        var reader = ByteReader([1, 2, 3])
        #expect(throws: DecodeError.truncated(needed: 4, available: 3)) { try reader.int32() }
        #expect(throws: DecodeError.invalidLength(-1)) { try reader.bytes(-1) }
        #expect(throws: DecodeError.truncated(needed: 9, available: 3)) {
            try reader.reserve(elements: 9)
        }
        var endless = ByteReader(SharedBytes([UInt8](repeating: 0xff, count: 11)))
        #expect(throws: DecodeError.invalidVarint) { try endless.unsignedVarint() }
        var text = ByteReader([0xff, 0xfe])
        #expect(throws: DecodeError.invalidUTF8) { try text.string(2) }
    }

    @Test func `reading a varint consumes exactly its bytes and throws if it is truncated`() throws
    {
        for value in [0, 63, 64, 8191, 8192, .max] as [Int32] {
            var writer = ByteWriter()
            writer.varint(value)
            let bytes = writer.finish()
            var reader = ByteReader(bytes)
            #expect(try reader.varint() == value)
            #expect(reader.remaining == 0)
            var cut = ByteReader(bytes[0..<bytes.count - 1])
            #expect(throws: DecodeError.truncated(needed: 1, available: 0)) { try cut.varint() }
        }
    }

    @Test func `the computed size of a varint equals its encoded size`() {
        for shift in 0..<32 {
            for delta in [-1, 0, 1] {
                let value = Int32(truncatingIfNeeded: (1 << shift) + delta)
                var writer = ByteWriter()
                writer.varint(value)
                #expect(writer.count == ByteWriter.sizeOfVarint(value))
                var long = ByteWriter()
                long.varlong(Int64(value) << 31)
                #expect(long.count == ByteWriter.sizeOfVarlong(Int64(value) << 31))
            }
        }
    }

    @Test func `every CRC-32C implementation that the CPU supports returns the standard checksum`()
    {
        #expect(CRC32C.checksum(Array("123456789".utf8)) == 0xe306_9283)
        var bytes: [UInt8] = []
        for n in 0..<80_000 { bytes.append(UInt8(truncatingIfNeeded: n &* 31 ^ (n / 7))) }
        // Lengths around the block sizes of each implementation.
        let long = [12_287, 12_288, 12_289, 19_999, 28_671, 28_672, 28_679, 57_344, 79_000]
        for length in [0, 1, 7, 8, 9, 255, 767, 768, 769, 1023, 1024, 1031, 1280, 4096] + long {
            // Cover every alignment within a word, and every word of a cache line.
            for start in stride(from: 0, to: 72, by: 9) {
                unsafe bytes.withUnsafeBytes { all in
                    let part = unsafe UnsafeRawBufferPointer(rebasing: all[start..<start + length])
                    let from = UInt32(start) &* 0x9e37_79b9
                    let sums = CRC32C.implementations.map {
                        unsafe CRC32C.checksum(part, from: from, implementation: $0)
                    }
                    let chosen = unsafe CRC32C.checksum(part, from: from)
                    #expect(Set(sums) == [chosen])
                }
            }
        }
    }

    @Test func `a nested SharedBytes slice reads and writes at the correct positions`() throws {
        var reader = ByteReader(SharedBytes([9, 8, 0, 0, 0, 7, 6])[1..<7])
        #expect(try reader.int8() == 8)
        let rest = try reader.bytes(5)
        #expect(rest.array == [0, 0, 0, 7, 6])
        #expect(rest.integer(at: 0, as: Int32.self) == 7)
        rest.overwrite(Int16(-1), at: 3)
        #expect(rest.suffix(from: 3).array == [0xff, 0xff])
    }

    @Test(arguments: [1, 7, 8, 9, 16, 21]) func `slices differ if any one byte differs`(count: Int)
    {
        let bytes = (0..<count).map { UInt8($0) }
        #expect(SharedBytes(bytes) == SharedBytes([9] + bytes).suffix(from: 1))
        for index in bytes.indices {
            var other = bytes
            other[index] ^= 0x80
            #expect(SharedBytes(bytes) != SharedBytes(other))
        }
    }

    /// Uses the test vectors of RFC 4648 §10, and invalid inputs.
    @Test func `base64 round-trips valid text and rejects invalid text`() {
        let texts = [
            "", "Zg==", "Zm8=", "Zm9v", "Zm9vYg==", "Zm9vYmE=", "Zm9vYmFy", "+/+/",
        ]
        for text in texts { #expect(SharedBytes(base64: text)?.base64 == text) }
        #expect(SharedBytes(base64: "Zm9vYmE=") == SharedBytes(utf8: "fooba"))
        for text in ["Z", "Zg=", "Zg", "Zh==", "Zm9=", "Z===", "====", "Zg==Zg==", "Zm9-", "Zm9\n"]
        {
            #expect(SharedBytes(base64: text) == nil, "\(text)")
        }
    }

    @Test func `URL-safe base64 round-trips without padding and rejects invalid text`() {
        for text in ["", "Zg", "Zm8", "Zm9v", "-_-_"] {
            #expect(SharedBytes(base64URL: text)?.base64URL == text)
        }
        for text in ["Z", "Zh", "Zm9", "Zg==", "+/+/", "Zm9vY"] {
            #expect(SharedBytes(base64URL: text) == nil, "\(text)")
        }
    }
}

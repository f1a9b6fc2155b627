import Bytes
import Model
import Testing
import Wire
import WireMessages
import WireSchema

/// Decodes arbitrary bytes as a message. Returns true if decoding either throws a typed error or produces a message
/// that round-trips.
private func survive<M: WireMessage>(
    _ type: M.Type, _ bytes: SharedBytes, _ version: Int16
) -> Bool {
    var reader = ByteReader(bytes, elementBudget: 5_000)
    do {
        let message = try M(from: &reader, version: version)
        let once = try message.encoded(version)
        var reencode = ByteReader(once)
        return try M(from: &reencode, version: version).encoded(version) == once
    } catch is DecodeError {
        return true
    } catch is EncodeError {
        return true
    } catch {
        return false
    }
}

@Suite("Decoding malformed input")
struct MalformedInputTests {
    @Test func `decoding mutated input returns a message or throws a typed error`() {
        var generator = PRNG(seed: 7)
        for it in GeneratedMessageTypes.cases {
            let bytes = GeneratedMessageTypes.random(it.schema, it.version, seed: generator.next())
                .array
            for _ in 0..<20 {
                let hostile = mutated(bytes, &generator)
                let survives = survive(it.type, SharedBytes(hostile), it.version)
                #expect(survives, "\(it.name): \(hostile)")
            }
        }
    }

    /// Oversized or negative length prefixes for strings, arrays and bytes, in fixed-width and compact form.
    private let lengths: [[UInt8]] = [
        [0x7f, 0xff], [0x7f, 0xff, 0xff, 0xff], [0xff, 0xff, 0xff, 0xff], [0x80, 0, 0, 0],
        [0, 0xff, 0xff, 0xff], [0xff, 0xff, 0xff, 0x7f], [0xff, 0xff, 0xff, 0xff, 0x07],
        [0xff, 0xff, 0xff, 0xff, 0x0f], [0xff, 0xff, 0xff, 0xff, 0xff],
    ]

    @Test func `decoding never traps on an invalid length at any position`() {
        for it in GeneratedMessageTypes.cases {
            let bytes = GeneratedMessageTypes.random(it.schema, it.version, seed: 11).array
            for at in bytes.indices.prefix(60) {
                let length = lengths[at % lengths.count]
                guard at + length.count <= bytes.count else { break }
                var hostile = bytes
                hostile.replaceSubrange(at..<at + length.count, with: length)
                let survives = survive(it.type, SharedBytes(hostile), it.version)
                #expect(survives, "\(it.name): \(hostile)")
            }
        }
    }

    private func mutated(_ bytes: [UInt8], _ generator: inout PRNG) -> [UInt8] {
        var bytes = bytes
        switch generator.nextInt(5) {
        case 0:
            bytes = Array(bytes.prefix(generator.nextInt(bytes.count + 1)))
        case 1:
            bytes = (0..<generator.nextInt(200)).map { _ in
                UInt8(truncatingIfNeeded: generator.next())
            }
        case 2 where !bytes.isEmpty:
            for _ in 0...generator.nextInt(4) {
                bytes[generator.nextInt(bytes.count)] = UInt8(truncatingIfNeeded: generator.next())
            }
        case 3 where bytes.count >= 5:
            let length = lengths[generator.nextInt(lengths.count)]
            let at = generator.nextInt(bytes.count - length.count + 1)
            bytes.replaceSubrange(at..<at + length.count, with: length)
        default:
            bytes += [UInt8](repeating: 0xff, count: generator.nextInt(8))
        }
        return bytes
    }

    @Test func `decoding rejects every truncation of a message`() {
        for it in GeneratedMessageTypes.cases {
            let bytes = GeneratedMessageTypes.random(it.schema, it.version, seed: 3)
            for length in 0..<min(bytes.count, 300) {
                #expect(throws: DecodeError.self, "\(it.name) \(length)") {
                    var reader = ByteReader(bytes[0..<length])
                    _ = try it.type.init(from: &reader, version: it.version)
                }
            }
        }
    }

    @Test func `decoding rejects an array count larger than the remaining input`() {
        // Metadata v1 with a topic array that declares two billion elements.
        var reader = ByteReader([0x7f, 0xff, 0xff, 0xff, 0, 0])
        #expect(throws: DecodeError.truncated(needed: 0x7fff_ffff, available: 2)) {
            _ = try MetadataRequest(from: &reader, version: 1)
        }
    }

    @Test func `decoding fails when a message has more array elements than the reader allows`() {
        // Metadata v9 with two-byte topics: an empty name and an empty tagged section.
        var writer = ByteWriter()
        writer.unsignedVarint(30_001)
        writer.zeros(100_000)
        var reader = ByteReader(writer.finish(), elementBudget: 29_999)
        #expect(throws: DecodeError.tooManyElements) {
            _ = try MetadataRequest(from: &reader, version: 9)
        }
    }

    @Test func `decoding rejects null for a non-nullable field`() {
        var reader = ByteReader([0xff, 0xff, 0xff, 0xff])
        #expect(throws: DecodeError.unexpectedNull("MetadataRequest.Topics")) {
            _ = try MetadataRequest(from: &reader, version: 0)
        }
    }
}

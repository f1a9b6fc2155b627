import Bytes
import Model
import Testing

@testable import Journaling

@Suite("Journal format and replay rules")
struct JournalFormatTests {
    /// Returns a journal that has one group for each offset.
    private func journal(of offsets: Range<Int64>, size: Int = 100, isInitialized: Bool = false)
        -> JournalImage
    {
        var (image, position) = (JournalImage(), 0)
        if isInitialized {
            image.grow(by: image.header.capacity)
            image.header.initializedBytes = image.header.capacity
        }
        for offset in offsets {
            let next = image.write(
                [JournalEntry.sample(offset: offset, size: size).encoded], at: position)
            while next - image.header.firstLive > image.header.capacity {
                image.header.firstLive += next - position
            }
            position = next
        }
        return image
    }

    @Test func `a group returns its entries and is padded to whole blocks`() {
        let entries = [
            JournalEntry.sample(offset: 9, generation: 3, segment: 4, position: 80),
            .sample(size: 5_000),
        ]
        let group = JournalGroup.encode(entries.map(\.encoded), at: 8_192, salt: 1)
        #expect(group.count == 8_192)
        #expect(JournalGroup.entries(of: JournalSector.payload(of: group), salt: 1) == entries)
        #expect(entries.allSatisfy { $0.encodedSize == $0.encoded.count })
    }

    @Test func `the newest group counts as damaged and is not replayed if any byte is flipped`() {
        let intact = journal(of: 0..<1, size: 600)
        // The first sector's checksum is among these bytes. A flip in that checksum alone loses no entry.
        let used = JournalGroup.headerSize + JournalEntry.sample(size: 600).encodedSize + 4
        for index in 0..<used where index % JournalSector.size < JournalSector.payloadSize {
            var image = intact
            image.bytes[JournalHeader.blockSize + index] ^= 0x40
            #expect(image.scan() == ([], true), "byte \(index)")
        }
    }

    @Test func `the groups of an earlier pass over the ring are not replayed`() {
        var image = journal(of: 0..<20)
        image.header.firstLive = 18 * 4_096
        #expect(image.scan() == ([18, 19], false))
    }

    @Test func `the groups of an earlier process are not replayed`() {
        var image = journal(of: 0..<5)
        image.header.salt += 1
        image.write([JournalEntry.sample(offset: 50).encoded], at: 0)
        #expect(image.scan() == ([50], false))
    }

    @Test func `a group that wraps around the end of the ring is replayed`() {
        #expect(journal(of: 0..<7, size: 9_000).scan() == ([2, 3, 4, 5, 6], false))
    }

    @Test(arguments: [3, 20] as [Int64])
    func `a zeroed or missing part of the newest group is damage in an initialized ring`(
        count: Int64
    ) {
        let intact = journal(of: 0..<count, size: 1_200, isInitialized: true)
        let start = intact.header.fileRanges(at: Int(count - 1) * 4_096, count: 1).first.lowerBound
        var images: [JournalImage] = []
        for zeroed in [0..<512, 512..<1_024, 1_024..<1_536, 0..<4_096] {
            var (image, shortened) = (intact, intact)
            for index in zeroed { image.bytes[start + index] = 0 }
            shortened.bytes.removeSubrange((start + zeroed.lowerBound)...)
            images += [image, shortened]
        }
        #expect(!intact.scan().isDamaged)
        #expect(images.allSatisfy { $0.scan().isDamaged })
    }

    @Test
    func `a missing sector in a new part of the file is damage only if a valid group follows`() {
        for (corrupt, offsets, isDamaged) in [
            (0, [1, 2], true), (1, [0, 2], true), (2, [0, 1], false),
        ] {
            var image = journal(of: 0..<3)
            let start = JournalHeader.blockSize * (1 + corrupt)
            for index in start..<start + JournalSector.size { image.bytes[index] = 0 }
            #expect(image.scan() == (offsets.map(Int64.init), isDamaged), "group \(corrupt)")
        }
    }

    @Test(arguments: [0, 2] as [UInt8])
    func `a header with an unknown format of groups is rejected`(format: UInt8) {
        var bytes = JournalHeader(salt: 5, capacity: 1_000_000).encoded.array
        #expect(JournalHeader.hasKnownGroupFormat(SharedBytes(bytes)))
        bytes[20] = format
        #expect(!JournalHeader.hasKnownGroupFormat(SharedBytes(bytes)))
        #expect(JournalHeader(decoding: SharedBytes(bytes)) == nil)
    }

    @Test func `an entry whose topic name could leave the log directory is invalid`() {
        var entry = JournalEntry.sample()
        entry.source.partition = TopicPartition("../orders", 0)
        #expect(
            JournalGroup.entries(of: JournalGroup.encode([entry.encoded], at: 0, salt: 1), salt: 1)
                == nil)
    }

    @Test func `a header with a field out of range is invalid`() {
        var header = JournalHeader(salt: 5, capacity: 1_000_000)
        (header.firstLive, header.initializedBytes) = (12_288, 65_536)
        #expect(JournalHeader(decoding: header.encoded) == header)
        let invalid: [(index: Int, value: Int64)] = [
            (4, -4_096), (4, 4_096), (4, 100_001), (4, .max), (4, .min), (12, -4_096), (12, 7),
            (12, .max - 4_095), (21, -1), (21, 1_000_000),
        ]
        for (index, value) in invalid {
            let bytes = header.encoded
            bytes.overwrite(value, at: index)
            #expect(JournalHeader(decoding: bytes) == nil, "\(value) at \(index)")
        }
    }

    @Test func `replay writes only the bytes of the current generation above the synced point`() {
        let target = ReplayTarget(
            logID: UUID(high: 1, low: 2), generation: 4, syncedSegment: Offset(10),
            syncedPosition: 500)
        let cases:
            [(generation: Int64, segment: Int64, position: Int, action: ReplayTarget.Action)] = [
                (3, 10, 900, .ignore), (5, 10, 0, .setAside), (4, 0, 900, .ignore),
                (4, 10, 400, .ignore),
                (4, 10, 450, .write(syncedBytes: 50)), (4, 10, 500, .write(syncedBytes: 0)),
                (4, 10, 900, .write(syncedBytes: 0)), (4, 20, 0, .write(syncedBytes: 0)),
            ]
        for row in cases {
            let entry = JournalEntry.sample(
                offset: 30, generation: row.generation, segment: row.segment, position: row.position
            )
            #expect(target.action(for: entry) == row.action, "\(row)")
        }
    }
}

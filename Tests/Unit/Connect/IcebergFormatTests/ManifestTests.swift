import IcebergFormat
import Model
import Parquet
import SchemaFormats
import Testing

/// Writes an Avro container file again with another codec, after `edit` has changed the text of its schema.
func rewritten(_ bytes: [UInt8], codec: AvroCodec, edit: (String) -> String = { $0 }) throws
    -> [UInt8]
{
    var reader = try AvroContainerReader(bytes)
    var writer = try AvroContainerWriter(
        schema: AvroSchema(parsing: edit(reader.schema.canonicalText)), codec: codec,
        syncMarker: SampleTable.marker.bigEndianBytes)
    var output: [UInt8] = []
    while let block = try reader.nextBlock() {
        for _ in 1..<block.count { output += try writer.append([]) }
        output += try writer.append(block.bytes) + writer.flush()
    }
    return output
}

@Suite struct ManifestTests {
    @Test(arguments: 1...3)
    func `added entries inherit their numbers and copied entries keep them`(version: Int) throws {
        var table = try SampleTable(version: version)
        let files = [SampleTable.file(5), SampleTable.file(-3)]
        let first = try table.commit { writer in for file in files { try writer.add(file) } }
        let added = try table.entries(first)
        var expected = files
        if version == 3 { (expected[0].firstRowID, expected[1].firstRowID) = (0, 10) }
        #expect(added.map(\.file) == expected)
        let summaries = try #require(try ManifestList.read(first.list)[0].partitions)
        #expect(
            summaries[0].lowerBound == [0xfd, 0xff, 0xff, 0xff]
                && summaries[0].upperBound == [5, 0, 0, 0])
        #expect(summaries.map(\.containsNull) == [false, true, false, false])

        let second = try table.commit { writer in
            try writer.delete(added[0])
            try writer.keep(added[1])
            try writer.add(SampleTable.file(7))
        }
        let entries = try table.entries(second)
        #expect(entries.map(\.status) == [.deleted, .existing, .added])
        #expect(entries.map(\.snapshotID) == [102, 101, 102])
        #expect(entries.map(\.sequenceNumber) == (version == 1 ? [0, 0, 0] : [1, 1, 2]))
        #expect(entries.map(\.file.firstRowID) == (version == 3 ? [0, 10, 20] : [nil, nil, nil]))
        #expect(try ManifestList.read(second.list)[0].minSequenceNumber == (version == 1 ? 0 : 1))
        #expect(table.metadata.nextRowID == (version == 3 ? 40 : 0))
    }

    @Test func `a deletion vector needs format version 3`() throws {
        var vector = SampleTable.file(1)
        (vector.content, vector.format, vector.referencedDataFile) = (
            .positionDeletes, .puffin, "d"
        )
        (vector.contentOffset, vector.contentSizeInBytes) = (4, 40)
        var (old, new) = (try SampleTable(version: 2), try SampleTable(version: 3))
        let files = try new.commit(content: .deletes) { try $0.add(vector) }
        #expect(try new.entries(files).map(\.file) == [vector])
        #expect(throws: IcebergError.self) {
            try old.commit(content: .deletes) { try $0.add(vector) }
        }
    }

    @Test(arguments: AvroCodec.allCases)
    func `readers find fields by ID when another writer chose other names`(codec: AvroCodec) throws
    {
        var table = try SampleTable()
        let files = try table.commit { try $0.add(SampleTable.file(1)) }
        func foreign(_ bytes: [UInt8]) throws -> [UInt8] {
            try rewritten(bytes, codec: codec) { $0.replacing("\"name\":\"", with: "\"name\":\"x") }
        }
        #expect(
            try table.entries((foreign(files.manifest), foreign(files.list)))
                == table.entries(files))
    }

    @Test func `a reader decodes only the selected metrics`() throws {
        var table = try SampleTable()
        let files = try table.commit { try $0.add(SampleTable.file(1)) }
        #expect(
            try table.entries(files, metrics: .columns([5]))[0].file.metrics == [
                5: ColumnMetrics(valueCount: 10)
            ])
        #expect(try table.entries(files, metrics: .noColumns)[0].file.metrics.isEmpty)
    }

    @Test func `partition values are promoted with their source column`() throws {
        var table = try SampleTable()
        let files = try table.commit { try $0.add(SampleTable.file(1)) }
        var schema = SampleTable.schema
        schema.fields[0].type = .long
        try table.apply(
            .addSchema(schema, lastColumnID: 5),
            .setCurrentSchema(id: TableUpdate.lastAddedSchemaID))
        #expect(try table.entries(files)[0].file.partition.values[0] == .int64(1))
    }

    @Test func `a manifest that ends between two blocks is an error`() throws {
        var table = try SampleTable()
        let files = try table.commit { writer in
            for id: Int32 in 0..<1_000 { try writer.add(SampleTable.file(id)) }
        }
        #expect(try table.entries(files).count == 1_000)
        let markers = files.manifest.ranges(of: SampleTable.marker.bigEndianBytes)
        try #require(markers.count > 2)
        let truncated = Array(files.manifest[..<markers[1].upperBound])
        #expect(throws: IcebergError.self) { try table.entries((truncated, files.list)) }
    }
}

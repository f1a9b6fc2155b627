import IcebergFormat
import Model
import Testing
import TextFormats

@Suite struct TableMetadataTests {
    @Test func `a schema keeps docs, defaults and unsupported types`() throws {
        let json = try JSONValue(
            parsing: """
                {"type":"struct","schema-id":3,"identifier-field-ids":[1],"fields":[
                {"id":1,"name":"a.b","required":true,"type":"decimal(9, 2)","doc":"d",
                 "initial-default":"1.00","write-default":"2.00"},
                {"id":2,"name":"m","required":false,"type":{"type":"map","key-id":3,"key":"fixed[4]","value-id":4,
                 "value":{"type":"list","element-id":5,"element":"variant","element-required":true},
                 "value-required":false}}]}
                """)
        let schema = try IcebergSchema(json: json)
        #expect(schema.json == json)
        #expect(schema.field(named: "a.b")?.type == .decimal(precision: 9, scale: 2))
        #expect(schema.field(named: "m.value.element")?.type == .unsupported("variant"))
        #expect(schema.accessor(forField: 5) == nil)
    }

    @Test(arguments: 1...3) func `rewritten metadata keeps unknown fields`(version: Int) throws {
        var table = try SampleTable(version: version)
        try table.commit { try $0.add(SampleTable.file(1)) }
        var text = table.metadata.json.text()
        let anchors = ["table-uuid", "manifest-list", "transform", "required"]
        for name in anchors {
            text = text.replacing("\"\(name)\"", with: "\"x-\(name)\":1,\"\(name)\"")
        }
        table.metadata = try TableMetadata(bytes: Array(text.utf8))
        try table.commit()
        let reread = try TableMetadata(bytes: table.metadata.bytes)
        #expect(reread == table.metadata)
        for name in anchors { #expect(reread.json.text().contains("x-\(name)")) }
        #expect(reread.ancestors(of: 102).map(\.id) == [102, 101])
    }

    @Test func `a commit on outdated metadata is a conflict`() throws {
        var table = try SampleTable(version: 3)
        try table.commit { try $0.add(SampleTable.file(1)) }
        var valid = table.nextSnapshot
        (valid.firstRowID, valid.addedRows) = (10, 0)
        var (oldSequence, oldRows) = (valid, valid)
        (oldSequence.sequenceNumber, oldRows.firstRowID) = (1, 9)
        let requirements: [TableRequirement] = [
            .tableUUID("other"), .refSnapshotID(ref: "main", snapshotID: nil), .currentSchemaID(1),
            .lastAssignedFieldID(4),
        ]
        let updates: [TableUpdate] = [
            .addSnapshot(oldSequence), .addSnapshot(oldRows), .removeSnapshots([101]),
        ]
        for commit in requirements.map({ TableCommit(requirements: [$0]) })
            + updates.map({ TableCommit(updates: [$0]) })
        {
            let error = #expect(throws: IcebergError.self) {
                try table.metadata.applying(commit, previousFile: nil, now: Timestamp(0))
            }
            #expect(error?.kind == .conflict)
        }
        try table.apply(.addSnapshot(valid))
    }

    @Test func `the snapshot log has no gap and the metadata log is bounded`() throws {
        var table = try SampleTable()
        for _ in 1...3 { try table.commit() }
        try table.apply(
            .removeSnapshots([102]), .setProperties(["write.metadata.previous-versions-max": "2"]))
        #expect(table.metadata.snapshotLog.map(\.snapshotID) == [103])
        #expect(table.metadata.metadataLog.count == 2)
        #expect(table.metadata.ancestors(of: 103).map(\.id) == [103])
    }

    @Test func `the requirement that a branch is absent has a null snapshot ID`() {
        #expect(
            TableRequirement.refSnapshotID(ref: "main", snapshotID: nil).json.text()
                == #"{"type":"assert-ref-snapshot-id","ref":"main","snapshot-id":null}"#)
    }

    @Test func `a summary omits the totals that its parent lacks`() throws {
        var parent = try SampleTable().nextSnapshot
        parent.summary = ["total-records": "50"]
        var builder = SnapshotSummaryBuilder()
        builder.add(SampleTable.file(1, rows: 7))
        #expect(builder.summary(operation: .append, parent: nil)["total-data-files"] == "1")
        builder.remove(SampleTable.file(2, rows: 20))
        #expect(
            builder.summary(operation: .overwrite, parent: parent) == [
                "operation": "overwrite", "added-records": "7", "deleted-records": "20",
                "added-data-files": "1", "deleted-data-files": "1", "added-files-size": "100",
                "removed-files-size": "100", "total-records": "37",
            ])
    }
}

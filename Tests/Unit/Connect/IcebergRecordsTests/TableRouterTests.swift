import ConnectAPI
import IcebergFormat
import IcebergRecords
import Patterns
import Testing

struct TableRouterTests {
    private func routes(_ routing: TableRouter.Routing, _ change: RecordChange, topic: String = "t")
        throws -> [String]
    {
        var router = try TableRouter(routing, defaultNamespace: nil)
        return try router.routes(for: change, topic: topic).map {
            "\($0.change.action) \($0.table)"
        }
    }

    private func byRegion(_ field: String) throws -> TableRouter.Routing {
        .byRegex(
            field: field,
            tables: [("eu", try CapturingPattern("de|fr")), ("us", try CapturingPattern("us"))])
    }

    @Test func `a topic's table keeps the dots of its name only in the path catalog`() throws {
        let path = try TableRouter(.byTopic, defaultNamespace: nil)
        let rest = try TableRouter(.byTopic, defaultNamespace: "default")
        #expect(
            try path.fixedTables(ofTopic: "a.B") == [TableIdentifier(namespace: [], name: "a.B")])
        #expect(
            try rest.fixedTables(ofTopic: "a.B") == [
                TableIdentifier(namespace: ["default"], name: "a_B")
            ])
    }

    @Test func `only routing without a route field has fixed tables`() throws {
        let listed = try TableRouter(.all(["db.a", "b", "default.b"]), defaultNamespace: "default")
        #expect(try listed.fixedTables(ofTopic: "t")?.map(\.description) == ["db.a", "default.b"])
        #expect(
            try TableRouter(byRegion("r"), defaultNamespace: nil).fixedTables(ofTopic: "t") == nil)
    }

    @Test func `a regular expression must match the whole value of a nested field`() throws {
        for (value, expected) in [(#""de""#, ["append eu"]), (#""den""#, []), ("null", [])] {
            let change = RecordChange(.append, row: try json(#"{"a":{"r":\#(value)}}"#))
            #expect(try routes(byRegion("a.r"), change) == expected)
        }
    }

    @Test func `a name from a record cannot leave the warehouse`() throws {
        func change(_ name: String) -> RecordChange {
            RecordChange(.append, row: structure(["r": (.string, .string(name))]))
        }
        #expect(try routes(.dynamic(field: "r"), change("Db.T")) == ["append db.t"])
        for name in [
            "", ".", "..", "../x", "/etc", "a\\b", "a%2Fb", "a\0",
            String(repeating: "a", count: 256),
        ] {
            expectBadRecord("not a valid name") { try routes(.dynamic(field: "r"), change(name)) }
            expectBadRecord("not a valid name") { try routes(.byTopic, change("x"), topic: name) }
        }
        #expect(
            #expect(throws: ConnectError.self) {
                try TableRouter(.all(["a/b"]), defaultNamespace: nil)
            }?.kind == .config)
    }

    @Test func `a delete is routed by its old row, its source or its key`() throws {
        let event = try upsertChange(envelope("d", before: #"{"r":"us"}"#))
        #expect(try routes(byRegion("after.r"), event) == ["delete us"])
        #expect(try routes(.dynamic(field: "source.table"), event) == ["delete orders"])
        #expect(
            try routes(byRegion("r"), upsertChange(.null, key: json(#"{"r":"fr"}"#))) == [
                "delete eu"
            ])
    }

    @Test func `a delete or a truncate without a route value is a bad record`() throws {
        for value in [.null, try envelope("d", before: #"{"r":""}"#), try envelope("t")] {
            expectBadRecord("route field 'r'") {
                try routes(byRegion("r"), upsertChange(value, key: json(#"{"id":1}"#)))
            }
        }
    }

    @Test func `an update that changes the route deletes the row from its previous table`() throws {
        for (after, expected) in [
            ("us", ["upsert us", "delete eu"]), ("fr", ["upsert eu"]), ("x", ["delete eu"]),
        ] {
            let event = try envelope("u", before: #"{"r":"de"}"#, after: #"{"r":"\#(after)"}"#)
            #expect(try routes(byRegion("after.r"), upsertChange(event)) == expected)
        }
    }
}

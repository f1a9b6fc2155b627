import Testing
import WireSchema

@Suite("Schema parser")
struct SchemaParserTests {
    private let fetch = """
        # Reads records.
        api 1 Fetch
        listeners broker controller
        forwarded

        request v4-18 flexible v12+
            # Who asks.
            ReplicaId: int32 v4-14 = -1
            ClusterId: string? v12+ tag 0 = null ignorable
            Topics: [FetchTopic]
                Name: string v4-12 ignorable
                Partitions: [int32]
            Leader: Endpoint v16+ null v17+

            struct Endpoint v16+
                Host: string inflexible

        response v4-18 flexible v12+
            ErrorCode: int16
        """

    @Test func `an API schema parses into the API, its request and its response`() throws {
        let file = try SchemaParser.parse(fetch, file: "fetch")
        #expect(file.api?.key == 1)
        #expect(file.api?.listeners == [.broker, .controller])
        #expect(file.api?.isForwarded == true)
        #expect(file.api?.needsClusterAction == false)
        #expect(file.messages.map(\.name) == ["FetchRequest", "FetchResponse"])
        #expect(file.messages[0].documentation == ["Reads records."])
        #expect(file.messages[0].firstFlexible == 12)
        #expect(SchemaChecker.check([file]) == [])
    }

    @Test func `schema fields inherit the versions of their enclosing message or struct`() throws {
        let fields = try SchemaParser.parse(fetch, file: "fetch").messages[0].fields
        #expect(fields[0].versions == VersionRange(4, 14))
        #expect(fields[0].documentation == ["Who asks."])
        #expect(fields[0].defaultValue == .integer(-1))
        #expect(fields[1].versions == VersionRange(12, 18))
        #expect(fields[1].nullable == VersionRange(12, 18))
        #expect(fields[1].tag?.number == 0)
        #expect(fields[1].isIgnorable)
        #expect(fields[2].type == .array(.structure("FetchTopic")))
        #expect(fields[2].inline?.fields[0].versions == VersionRange(4, 12))
        #expect(fields[2].inline?.fields[1].versions == VersionRange(4, 18))
        #expect(fields[3].nullable == VersionRange(17, 18))
        #expect(
            try SchemaParser.parse(fetch, file: "").messages[0].commonStructs[0].fields[0]
                .isInflexible)
    }

    @Test(arguments: [
        ("data A v0\n    B: int9", 2, "‘int9’ is not a valid type"),
        ("data A v0\n   B: int8", 2, "indented by 3; use a multiple of four spaces"),
        ("data A v0\n        B: int8", 2, "unexpected indentation"),
        ("data A v0-3\n    B: int8 v2-5", 2, "v2-5 is not within v0-3, the enclosing range"),
        ("data A v0\n    B: int8 = 300", 2, "‘300’ is not a valid default for this type"),
        ("data A v0\n    B: bool = maybe", 2, "‘maybe’ is not a valid default for this type"),
        ("data A v0\n    B: uuid = 1", 2, "‘1’ is not a valid default for this type"),
        ("data A v0\n    B: string = \"x", 2, "unterminated string"),
        ("data A v0\n    b: int8", 2, "‘b’ is not a valid name; names start with a capital letter"),
        ("data A v0\n    B int8", 2, "a field must have the form ‘Name: type’"),
        ("data A v0\n    B: int8 twice", 2, "‘twice’ is not expected here"),
        ("data A v0\n    B: int8\n        C: int8", 3, "only a struct field can have members"),
        ("data A\n    B: int8", 1, "the message has no version range"),
        ("data A v3-1", 1, "‘v3-1’ is an empty version range"),
        ("data A v3+", 1, "‘v3+’ needs an upper bound"),
        ("data A v0 flexible 1", 1, "flexible versions must have the form ‘v9+’"),
        ("request v0", 1, "request requires an api line"),
        ("api 1 A\napi 2 B", 2, "a file can define only one API"),
        ("api 1 A\nlisteners moon", 2, "‘moon’ is neither broker nor controller"),
        ("message A v0", 1, "‘message’ is not a known keyword"),
        ("metadata A v0", 1, "‘A’ is not a record type"),
        ("data A v0\n\tB: int8", 2, "tabs are not allowed; indent by four spaces"),
        ("# nothing", 1, "the file defines no message"),
        (
            "data A v0\n    struct S\n        B: int8\n    C: int8", 4,
            "fields must precede common structs"
        ),
    ])
    func `the schema parser reports a syntax error's line`(text: String, line: Int, reason: String)
    {
        #expect(throws: SchemaError(SourceLocation(file: "f", line: line), reason)) {
            _ = try SchemaParser.parse(text, file: "f")
        }
    }

    @Test func `a schema error prints in the file and line format that editors recognize`() {
        let error = SchemaError(SourceLocation(file: "01_Fetch.schema", line: 7), "no")
        #expect(error.description == "01_Fetch.schema:7: error: no")
    }
}

import Testing
import WireSchema

@Suite("Schema checker")
struct SchemaCheckerTests {
    @Test(arguments: [
        ("data A v0\n    B: int8\n    B: int8", 3, "field b is already defined at f:2"),
        ("data A v0\n    BId: int8\n    BID: int8", 3, "field bID is already defined at f:2"),
        ("data A v0\ndata A v0", 2, "message A is already defined at f:1"),
        ("metadata 1 A v0\nmetadata 1 B v0", 2, "metadata type 1 is already defined at f:1"),
        ("metadata 1 A v0\ngroup-key 1 B v0", 2, nil),
        ("data A v0\n    B: C", 2, "no struct C in A"),
        ("data A v0\n    struct C\n        D: int8", 2, "no field uses struct C"),
        (
            "data A v0\n    B: C\n        D: int8\n    E: C\n        F: int8", 4,
            "struct C is already defined at f:2"
        ),
        (
            "data A v0\n    B: A\n        D: int8", 2,
            "a struct must not have the name of its message"
        ),
        ("data A v0\n    B: [C]\n    struct C\n        D: [C]", 3, "struct C contains itself"),
        (
            "data A v0-2\n    B: C\n    struct C v1+\n        D: int8", 2,
            "B exists in v0-2, but C in v1-2"
        ),
        ("data A v0\n    B: int8?", 2, "B has a type that cannot be null"),
        (
            "data A v0-1\n    B: string null v1+ = null", 2,
            "a null default requires a field that is nullable in all versions"
        ),
        (
            "data A v0\n    B: string = null", 2,
            "a null default requires a field that is nullable in all versions"
        ),
        ("data A v0\n    B: int8 tag 0", 2, "tagged fields require a flexible version"),
        (
            "data A v0-2 flexible v2+\n    B: int8 v1+ tag 0", 2,
            "tagged fields require a flexible version"
        ),
        ("data A v0-2 flexible v2+\n    B: int8 v1+ tag 0 v2+", 2, nil),
        (
            "data A v0-2 flexible v0+\n    B: int8 tag 0 v0-1", 2,
            "a tagged field must stay tagged in all later versions"
        ),
        (
            "data A v0 flexible v0+\n    B: int8 tag 1", 2,
            "tags must start at 0 and have no gaps; 0 was expected here"
        ),
        (
            "data A v0 flexible v0+\n    B: int8 tag 0\n    C: int8 tag 0", 3,
            "tags must start at 0 and have no gaps; 1 was expected here"
        ),
        ("data A v0 flexible v1+", 1, "the first flexible version does not exist"),
        ("data A v0\n    B: int8 inflexible", 2, "only strings and bytes can be inflexible"),
        ("data A v0\n    B: [bytes]", 2, "arrays do not support this element type"),
        ("api 1 A\nrequest v0\nresponse v0", 1, "the API has no listeners"),
        (
            "api 1 A\nlisteners broker\nrequest v0", 1,
            "an API must have exactly one request and one response"
        ),
        (
            "api 1 A\nlisteners broker\nrequest v0\nresponse v0-1", 4,
            "v0-1, but its request has v0"
        ),
        (
            "api 1 A\nlisteners broker\nrequest v0-1 flexible v1+\nresponse v0-1", 4,
            "request and response become flexible at different versions"
        ),
        (
            "api 1 A\nlisteners broker\nlatest-unstable\nrequest v0\nresponse v0", 1,
            "the API has no stable version"
        ),
    ])
    func `the schema checker reports each error with its line number`(
        text: String, line: Int, reason: String?
    ) throws {
        let errors = SchemaChecker.check([try SchemaParser.parse(text, file: "f")])
        let expected = reason.map { [SchemaError(SourceLocation(file: "f", line: line), $0)] } ?? []
        #expect(errors == expected)
    }

    @Test func `the schema checker reports API keys and names duplicated across files`() throws {
        let text = "api 1 A\nlisteners broker\nrequest v0\nresponse v0"
        let one = try SchemaParser.parse(text, file: "x/1.schema")
        let two = try SchemaParser.parse(text, file: "y/1.schema")
        #expect(
            SchemaChecker.check([one, two]).map(\.reason) == [
                "API key 1 is already defined at x/1.schema:1",
                "message ARequest is already defined at x/1.schema:3",
                "message AResponse is already defined at x/1.schema:4",
                "file 1.schema is already defined at x/1.schema:1",
            ])
    }
}

@Suite("Swift code generation")
struct RendererTests {
    private func render(_ text: String) throws -> String {
        SwiftRenderer.messages(of: try SchemaParser.parse(text, file: "f"))
    }

    @Test func `generated property names capitalize acronyms and escape keywords`() throws {
        let text = try render(
            "data A v0\n    TopicIds: [uuid]\n    NewIsr: [int32]\n    Isr: [int32]\n"
                + "    Protocol: string"
        )
        for name in ["topicIDs: [UUID]", "newISR: [Int32]", "isr: [Int32]", "`protocol`: String"] {
            #expect(text.contains("public var \(name)"))
        }
    }

    @Test func `ErrorCode fields get the ErrorCode type and other int16 fields stay Int16`() throws
    {
        let text = try render("data A v0\n    ErrorCode: int16\n    Epoch: int16 = -1")
        #expect(text.contains("public var errorCode: ErrorCode = .none"))
        #expect(text.contains("public var epoch: Int16 = -1"))
    }

    @Test func `code generation is deterministic for the same schema`() throws {
        let schema = "data A v0\n    B: [C]\n        D: int8\n    E: [F]\n        G: int8"
        #expect(try render(schema) == render(schema))
    }
}

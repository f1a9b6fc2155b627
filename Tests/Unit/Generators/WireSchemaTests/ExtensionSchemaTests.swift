import Testing
import WireSchema

@Suite("Extension fields and embedded messages in schemas")
struct ExtensionSchemaTests {
    private func errors(_ texts: String...) throws -> [String] {
        let files = try texts.enumerated().map { try SchemaParser.parse($1, file: "f\($0)") }
        return SchemaChecker.check(files).map(\.reason)
    }

    @Test func `an extension field exists in the flexible versions of its struct`() throws {
        let text =
            "data A v0-3 flexible v2+\n    B: int8\n    extension 0x4d01 C: D\n        E: int8"
        let message = try #require(try SchemaParser.parse(text, file: "f").messages.first)
        #expect(message.fields.map(\.name) == ["B"])
        #expect(message.extensions.map(\.tag?.number) == [0x4d01])
        #expect(message.extensions.map(\.versions) == [VersionRange(2, 3)])
        #expect(message.structures.map(\.layout) == [.extensionValue])
        #expect(throws: SchemaError.self) {
            try SchemaParser.parse("data A v0\n    extension 0x4d01 C: int8", file: "f")
        }
    }

    @Test(arguments: [
        ("extension 7 B: int8", "an extension tag must be between 0x4d00 and 0x4dff"),
        ("B: int8\n    # c\n    extension 0x4d01 B: int8", "field B is already defined"),
        (
            "C: int8\n    extension 0x4d01 B: int8",
            "an extension field needs a comment for the reference page"
        ),
        (
            "extension 0x4d01 B: [string]",
            "an array in an extension must hold integers, uuids or structs"
        ),
        ("extension 0x4d01 B: C", "a struct in an extension must be defined below its field"),
        (
            "extension 0x4d01 B: C\n        D: string?",
            "a part of an extension cannot be tagged, null or versioned"
        ),
    ])
    func `an invalid extension field is reported`(fields: String, reason: String) throws {
        #expect(try errors("data A v0 flexible v0+\n    # c\n    " + fields) == [reason])
    }

    @Test func `a tag cannot have two meanings in different files`() throws {
        func schema(_ message: String, _ field: String) -> String {
            "data \(message) v0 flexible v0+\n    # c\n    extension 0x4d01 \(field): int8"
        }
        #expect(try errors(schema("A", "C"), schema("B", "C")).isEmpty)
        #expect(try errors(schema("A", "C"), schema("B", "D")) == ["tag 0x4d01 means C at f0:3"])
    }

    @Test func `a request can embed a data message only if that message has a single version`()
        throws
    {
        let api = "api 1 A\nlisteners broker\nrequest v0\n    B: C\nresponse v0"
        #expect(try errors(api, "data C v0").isEmpty)
        #expect(try errors(api, "data C v0-1") == ["no struct C in ARequest"])
    }
}

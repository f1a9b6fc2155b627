import Model
import Testing
import TextFormats

@Suite("Properties")
struct PropertiesTests {
    @Test(arguments: [
        ("a=b", "a", "b"), ("a = b ", "a", "b "), ("a: b", "a", "b"), ("a b", "a", "b"),
        ("  a=b", "a", "b"), ("a==b", "a", "=b"), ("a", "a", ""), ("a\\ b=c", "a b", "c"),
        ("a\\=b=c", "a=b", "c"), ("a=1,\\\n   2", "a", "1,2"), ("a=\\u00e9\\t", "a", "\u{E9}\t"),
        ("a=b\\\\\nc=d", "a", "b\\"), ("a=\\ud83d\\ude00", "a", "\u{1F600}"),
        ("a=1\r\nb=2", "a", "1"),
        ("a=1\na=2", "a", "2"), ("a=b#c", "a", "b#c"), ("a=x\\", "a", "x"),
    ])
    func `properties are parsed with Java's syntax rules`(text: String, key: String, value: String)
        throws
    {
        #expect(try Properties(parsing: text)[key] == value)
    }

    @Test func `comments and blank lines in a properties file are ignored`() throws {
        #expect(try Properties(parsing: "# a=1\n\n  ! b=2\n\t\nc=3").keys == ["c"])
    }

    @Test func `property keys keep their order of first appearance`() throws {
        #expect(try Properties(parsing: "z=1\na=2\nz=3").keys == ["z", "a"])
    }

    @Test func `a truncated Unicode escape in a properties file is rejected`() {
        #expect(throws: Properties.ParseError.malformedEscape(line: 2)) {
            try Properties(parsing: "a=1\nb=\\u12")
        }
    }

    @Test func `a property override must have the form key=value and replaces the existing value`()
        throws
    {
        var properties = try Properties(parsing: "a=1")
        try properties.override("a=2=3")
        #expect(properties["a"] == "2=3")
        #expect(throws: Properties.ParseError.malformedOverride("a")) {
            try properties.override("a")
        }
    }

    @Test func `written properties are escaped so that they parse to the same values`() throws {
        var properties = Properties()
        properties["z key"] = "  a=b c\n"
        properties["a"] = "\\"
        #expect(properties.text == "z\\ key=\\ \\ a=b c\\n\na=\\\\\n")
        #expect(try Properties(parsing: properties.text) == properties)
        let stored = properties.storedText(at: Timestamp(0))
        #expect(stored == "#\n#Thu Jan 01 00:00:00 UTC 1970\na=\\\\\nz\\ key=\\  a\\=b c\\n\n")
        #expect(try Properties(parsing: stored)["z key"] == properties["z key"])
    }

    @Test func `form feeds are escaped in property keys and values`() throws {
        var properties = Properties()
        properties["a\u{0C}b"] = "\u{0C}c"
        #expect(properties.text == "a\\fb=\\fc\n")
        #expect(try Properties(parsing: properties.text) == properties)
    }
}

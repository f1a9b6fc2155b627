import Bytes
import Testing
import TextFormats

@Suite("JSON writer")
struct JSONWriterTests {
    @Test func `the JSON writer escapes strings and encodes bytes as base64`() {
        var json = JSONWriter()
        json.beginArray()
        json.string("a\"\\\n\u{1}ü")
        for bytes: SharedBytes in [[], [1], [1, 2], [1, 2, 3], [255, 254, 253, 252]] {
            json.bytes(bytes)
        }
        json.beginObject()
        json.name("x")
        json.null()
        json.name("y")
        json.bool(true)
        json.endObject()
        json.endArray()
        #expect(
            json.text
                == "[\"a\\\"\\\\\\n\\u0001ü\",\"\",\"AQ==\",\"AQI=\",\"AQID\",\"//79/A==\","
                + "{\"x\":null,\"y\":true}]")
    }

    @Test func `pretty-printed JSON is indented and keeps empty containers on one line`() throws {
        let json = try JSONValue(parsing: #"{"a":[1,{}],"b":[]}"#)
        #expect(json.text(layout: .pretty) == "{\n  \"a\": [\n    1,\n    {}\n  ],\n  \"b\": []\n}")
    }

    @Test func `the JSON writer escapes control characters in the configured style`() {
        let json = JSONValue.string("\u{8}\u{c}\u{1f}\n")
        #expect(json.text() == #""\b\f\u001F\n""#)
        #expect(json.text(escaping: .lowercaseHex) == #""\u0008\u000c\u001f\n""#)
    }
}

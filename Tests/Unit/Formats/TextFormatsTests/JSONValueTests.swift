import Testing
import TextFormats

@Suite("JSON parsing")
struct JSONValueTests {
    @Test func `a JSON document is parsed into nested values`() throws {
        let json = try JSONValue(
            parsing: #"{"partitions":[{"topic":"t\u00e4\n","partition":3}],"version":1, "x":null}"#)
        #expect(json["partitions"]?.array?.first?["topic"]?.string == "tä\n")
        #expect(json["partitions"]?.array?.first?["partition"]?.number?.int64 == 3)
        #expect(json["x"] == .null)
    }

    @Test(arguments: ["", "{", "[1,]", "{\"a\"}", "nul", "1 2", "\"\\q\"", "\"abc", "{1:2}"])
    func `malformed JSON is rejected`(_ text: String) {
        #expect(throws: JSONValue.ParseError.self) { try JSONValue(parsing: text) }
    }

    @Test func `JSON that is nested too deeply is rejected`() {
        let text = String(repeating: "[", count: 100_000)
        #expect(throws: JSONValue.ParseError.self) { try JSONValue(parsing: text) }
    }

    @Test func `a JSON round trip preserves key order, duplicate keys and number text`() throws {
        let text = #"{"z":1.50,"a":[-0,1E+400,123456789012345678901234567890],"z":true,"m":{}}"#
        let json = try JSONValue(parsing: text)
        #expect(json.members?.map(\.name) == ["z", "a", "z", "m"])
        #expect(json.text() == text)
        #expect(try JSONValue(parsing: json.text(layout: .pretty)) == json)
    }

    @Test func `the last duplicate JSON key wins unless duplicates are disallowed`() throws {
        let text = #"{"a":false,"\u0061":true}"#
        #expect(try JSONValue(parsing: text)["a"]?.bool == true)
        let options = JSONValue.ParseOptions(allowsDuplicateNames: false)
        #expect(throws: JSONValue.ParseError.self) {
            try JSONValue(parsing: text, options: options)
        }
    }

    @Test func `JSON key lookup does not normalize Unicode`() throws {
        #expect(try JSONValue(parsing: #"{"\u00e9":1}"#)["e\u{301}"] == nil)
    }

    @Test func `an escaped surrogate pair in JSON decodes to one Unicode scalar`() throws {
        #expect(
            try JSONValue(parsing: #""\ud83d\uDE00\udbff\udfff""#) == .string("\u{1F600}\u{10FFFF}")
        )
    }

    @Test(arguments: [
        #"\ud83d"#, #"\ude00"#, #"\ud83dx"#, #"\ud83d\u0041"#, #"\ude00\ud83d"#, #"\ud83d\ud83d"#,
    ])
    func `an unpaired surrogate escape in JSON is rejected`(_ escape: String) {
        #expect(throws: JSONValue.ParseError.self) { try JSONValue(parsing: "\"\(escape)\"") }
    }

    @Test(arguments: [
        "+1", "01", "1.", ".5", "-", "1e", "1e+-1", "NaN", "\"\n\"", #""\u+041""#, #"{"a":1,}"#,
    ])
    func `JSON syntax outside RFC 8259 is rejected`(_ text: String) {
        #expect(throws: JSONValue.ParseError.self) { try JSONValue(parsing: text) }
    }

    @Test func `every truncation of a JSON document is rejected`() {
        let text = #"{"a":[1.5e3,true,null,"\ud83d\ude00\n"]}"#
        for length in 0..<text.count {
            #expect(throws: JSONValue.ParseError.self) {
                try JSONValue(parsing: String(text.prefix(length)))
            }
        }
    }

    @Test func `JSON at the maximum depth is accepted and deeper JSON is rejected`() throws {
        let options = JSONValue.ParseOptions(depthMax: 3)
        _ = try JSONValue(parsing: #"[{"a":1}]"#, options: options)
        #expect(throws: JSONValue.ParseError.self) {
            try JSONValue(parsing: #"[{"a":[1]}]"#, options: options)
        }
    }

    @Test func `a JSON string with too many Unicode combining marks is rejected`() {
        let text = "\"" + String(repeating: #"\u0301"#, count: 2_000) + "\""
        #expect(throws: JSONValue.ParseError.self) { try JSONValue(parsing: text) }
    }

    @Test func `a JSON parse error reports its position, line and column`() throws {
        let error = try #require(throws: JSONValue.ParseError.self) {
            try JSONValue(parsing: "[\n\"ü\", x]")
        }
        #expect([error.position, error.line, error.column] == [7, 2, 6])
        #expect(error.description == "not JSON: expected a value at character 7")
    }

    @Test func `JSON integers are converted exactly at the 64-bit limits`() {
        #expect(JSONNumber(Int64.max).int64 == .max)
        #expect(JSONNumber(Int64.min).int64 == .min)
        #expect(JSONNumber(UInt64.max).uint64 == .max)
        #expect(JSONNumber(UInt64(1) << 63).int64 == nil)
        #expect(JSONNumber(-1).uint64 == nil)
        #expect(JSONNumber(text: "18446744073709551616")?.uint64 == nil)
    }

    @Test(arguments: [
        ("1.0", Int64?(1)), ("-1.5e3", -1_500), ("100e-2", 1), ("-0.0", 0),
        ("9007199254740993.0", 9_007_199_254_740_993),
        ("1.5", nil), ("1e19", nil), ("1e99999999999999999999", nil),
        ("1e-99999999999999999999", nil),
    ])
    func `a JSON number converts to an integer only if its value is a whole number`(
        text: String, value: Int64?
    ) throws {
        #expect(try #require(JSONNumber(text: text)).int64 == value)
    }

    @Test func `JSON numbers convert to and from Double only for finite values`() {
        #expect(JSONNumber(1e-7)?.double == 1e-7)
        #expect(JSONNumber(text: "1e400")?.double == nil)
        #expect(JSONNumber(Double.nan) == nil)
    }
}

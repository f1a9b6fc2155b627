import Serialization
import Testing

private let context = SerializationContext(topic: "t", isKey: false)

private func check<Value: Equatable>(
    _ serde: Serde<Value>, _ value: Value, _ bytes: [UInt8],
    sourceLocation: SourceLocation = #_sourceLocation
) throws {
    let serialized = try serde.serialize(value, context: context)
    let deserialized = try serde.deserialize(bytes, context: context)
    #expect(serialized == bytes && deserialized == value, sourceLocation: sourceLocation)
}

private func rejects<Value>(_ serde: Serde<Value>, _ bytes: [UInt8]) -> Bool {
    (try? serde.deserialize(bytes, context: context)) == nil
}

private struct Order: Codable, Equatable {
    enum State: Codable, Equatable {
        case open
        case paid(amount: Double)
    }

    var id: UInt64
    var note: String?
    var state: State
    var tags: Set<String>
    var counts: [String: Int8]
    var weights: [Bool: Float]
    var history: [Int?]
}

struct SerdeTests {
    @Test func `primitive serdes use Kafka's byte layouts`() throws {
        try check(.string, "é", [0xc3, 0xa9])
        try check(.bytes, [], [])
        try check(.int16, -2, [0xff, 0xfe])
        try check(.int32, 258, [0, 0, 1, 2])
        try check(.int64, .min, [0x80, 0, 0, 0, 0, 0, 0, 0])
        try check(.float, 1, [0x3f, 0x80, 0, 0])
        try check(.double, -2, [0xc0, 0, 0, 0, 0, 0, 0, 0])
        try check(.bool, true, [1])
        #expect(rejects(.int32, [0, 0, 1]) && rejects(.bool, [2]) && rejects(.bool, []))
    }

    @Test func `list serdes use Kafka's fixed-size and variable-size layouts`() throws {
        try check(.list(.bytes), [[1, 0x76]], [1, 0, 0, 0, 1, 0, 0, 0, 2, 1, 0x76])
        try check(.list(.int16), [7], [0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 7])
        try check(.nullableList(.int16), [nil, 7], [0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 7])
        try check(.nullableList(.string), [nil], [1, 0, 0, 0, 1, 255, 255, 255, 255])
    }

    @Test(
        arguments: [
            [], [2, 0, 0, 0, 0], [0, 0, 0, 0, 0, 0, 0, 0, 0], [1, 0x7f, 255, 255, 255],
            [1, 255, 255, 255, 255], [1, 0, 0, 0, 1, 0, 0, 0, 9, 1],
            [1, 0, 0, 0, 1, 255, 255, 255, 255],
        ] as [[UInt8]])
    func `the list serde rejects corrupt input and null elements`(bytes: [UInt8]) {
        #expect(rejects(.list(.string), bytes))
    }

    @Test func `the JSON serde sorts members, sets and dictionaries`() throws {
        let order = Order(
            id: .max, state: .paid(amount: 1.5), tags: ["c", "a", "d", "b"],
            counts: ["y": -1, "x": 2], weights: [true: 0.1, false: 2], history: [1, nil])
        let text =
            #"{"counts":{"x":2,"y":-1},"history":[1,null],"id":18446744073709551615,"#
            + #""state":{"paid":{"amount":1.5}},"tags":["a","b","c","d"],"#
            + #""weights":{"false":2,"true":0.1}}"#
        try check(.json(), order, Array(text.utf8))
    }

    @Test func `the JSON serde rejects invalid text, out-of-range numbers and NaN`() {
        #expect(rejects(Serde<Int8>.json(), Array("128".utf8)))
        #expect(rejects(Serde<String>.json(), [0x22, 0xff, 0x22]))
        #expect(rejects(Serde<Order>.json(), Array("{}".utf8)))
        #expect(rejects(Serde<[Int]>.json(), Array(repeating: UInt8(ascii: "["), count: 100_000)))
        #expect((try? Serde<Double>.json().serialize(.nan, context: context)) == nil)
    }
}

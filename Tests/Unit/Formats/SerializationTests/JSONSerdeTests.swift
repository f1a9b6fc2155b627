import FoundationEssentials
import Serialization
import Testing

private let context = SerializationContext(topic: "t", isKey: false)

private func write<Value: Codable & Sendable>(_ value: Value, _ options: JSONOptions = .init())
    throws -> String
{
    String(
        decoding: try Serde<Value>.json(options).serialize(value, context: context), as: UTF8.self)
}

private func read<Value: Codable & Sendable>(
    _ type: Value.Type, _ text: String, _ options: JSONOptions = .init()
) throws -> Value {
    try Serde<Value>.json(options).deserialize(Array(text.utf8), context: context)
}

private enum Color: String, Codable { case red, green }

private struct Invoice: Codable, Equatable {
    var invoiceNumber = UUID(uuid: (0xab, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15))
    var unitPrices = ["9.99", "-0.001", "1e30", "12345678901234567890.123456789012345678"].map {
        Decimal(string: $0)
    }
    var link = URL(string: "https://example.com/a%20b?c=d")
    var signature = Data([0, 251, 255, 1])
    var issuedAt = Date(timeIntervalSince1970: 1_795_251_600)
    var weights = [0.1, 2, -0.0, 1e100, 1e-300]
    var ratio: Float = 0.1
    var totalsByRegion = ["northWest": 1, "south_east": 2]
    var namesByNumber = [7: "é\n\"/"]
    var countsByColor = [Color.red: 1]
    var missingNote: String?
}

/// A strategy of the serde, and the same strategy for Foundation's encoder and decoder.
private enum Strategy: CaseIterable {
    case defaults, iso8601, seconds, milliseconds, byteArrays, snakeCase

    func apply(to options: inout JSONOptions, _ encoder: JSONEncoder, _ decoder: JSONDecoder) {
        switch self {
        case .defaults: break
        case .iso8601:
            options.dates = .iso8601
            (encoder.dateEncodingStrategy, decoder.dateDecodingStrategy) = (.iso8601, .iso8601)
        case .seconds:
            options.dates = .secondsSince1970
            encoder.dateEncodingStrategy = .secondsSince1970
            decoder.dateDecodingStrategy = .secondsSince1970
        case .milliseconds:
            options.dates = .millisecondsSince1970
            encoder.dateEncodingStrategy = .millisecondsSince1970
            decoder.dateDecodingStrategy = .millisecondsSince1970
        case .byteArrays:
            options.data = .deferredToData
            encoder.dataEncodingStrategy = .deferredToData
            decoder.dataDecodingStrategy = .deferredToData
        case .snakeCase:
            options.keys = .snakeCase
            encoder.keyEncodingStrategy = .convertToSnakeCase
            decoder.keyDecodingStrategy = .convertFromSnakeCase
        }
    }
}

/// An object with one member, whose coding key is any text.
private struct SingleMember: Codable {
    struct Key: CodingKey {
        let stringValue: String
        var intValue: Int? { nil }

        init(stringValue: String) { self.stringValue = stringValue }
        init?(intValue: Int) { nil }
    }

    let key: String

    init(key: String) { self.key = key }

    init(from decoder: any Decoder) throws {
        key = try decoder.container(keyedBy: Key.self).allKeys.map(\.stringValue).joined()
    }

    func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: Key.self)
        try container.encode(0, forKey: Key(stringValue: key))
    }
}

@Suite("JSON serde")
struct JSONSerdeTests {
    private let encoder = JSONEncoder()
    private let decoder = JSONDecoder()

    init() { encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes] }

    private func foundationText(_ value: some Encodable) throws -> String {
        String(decoding: try encoder.encode(value), as: UTF8.self)
    }

    @Test(arguments: Strategy.allCases)
    fileprivate func
        `the JSON serde writes the bytes of JSONEncoder and reads them like JSONDecoder`(
            strategy: Strategy
        ) throws
    {
        var options = JSONOptions.foundation
        strategy.apply(to: &options, encoder, decoder)
        let (ours, theirs) = (try write(Invoice(), options), try foundationText(Invoice()))
        #expect(ours == theirs)
        #expect(try read(Invoice.self, theirs, options) == Invoice())
        #expect(try decoder.decode(Invoice.self, from: Data(ours.utf8)) == Invoice())
    }

    @Test(arguments: [
        "a", "imageURL", "myURLValue", "URLValue", "line1Text", "aB1c", "_0", "_leadingMark_",
        "already_snake", "two__marks", "ALL_CAPS", "__", "éÉtat",
    ])
    func `snake case converts a key as JSONEncoder and JSONDecoder do`(key: String) throws {
        var options = JSONOptions()
        Strategy.snakeCase.apply(to: &options, encoder, decoder)
        #expect(
            try write(SingleMember(key: key), options) == foundationText(SingleMember(key: key)))
        let text = "{\"\(key)\":0}"
        let expected = try decoder.decode(SingleMember.self, from: Data(text.utf8)).key
        #expect(try read(SingleMember.self, text, options).key == expected)
    }

    @Test func `a property with an acronym survives a round trip through snake case`() throws {
        struct Profile: Codable { var imageURL: String? }
        let options = JSONOptions(keys: .snakeCase)
        #expect(try write(Profile(imageURL: "a"), options) == #"{"image_url":"a"}"#)
        #expect(try read(Profile.self, #"{"image_url":"a"}"#, options).imageURL == "a")
    }

    @Test(arguments: [
        ("2026-11-21T09:00:00Z", 1_795_251_600), ("2026-11-21T09:00:00.123Z", 1_795_251_600.123),
        ("2026-11-21T09:00:00.000001Z", 1_795_251_600.000_001), ("1969-12-31T23:59:59.750Z", -0.25),
        ("0001-01-01T00:00:00Z", -62_135_596_800),
    ])
    func `a date is ISO 8601 text with its fraction by default`(text: String, seconds: Double)
        throws
    {
        let date = Date(timeIntervalSince1970: seconds)
        #expect(try write(date) == "\"\(text)\"")
        #expect(try read(Date.self, "\"\(text)\"") == date)
    }

    @Test(arguments: ["T10:30:00+01:30", "T04:00:00.000-0500", "t09:00:00.000000000z"])
    func `a date may have any UTC offset`(time: String) throws {
        #expect(try read(Date.self, "\"2026-11-21\(time)\"").timeIntervalSince1970 == 1_795_251_600)
    }

    @Test(arguments: [
        "1795251600000", #""2026-02-30T09:00:00Z""#, #""2026-11-21T09:00:00""#, #""2026-11-21""#,
        #""2026-11-21T24:00:00Z""#, #""2026-11-21T09:00:00.Z""#, #""2026-11-21T09:00:00Zx""#,
        #""2026-11-21T09:00:00+25:00""#, #""65535-65535-9-9-9-9""#,
    ])
    func `the error for a date in another format names the option to set`(text: String) {
        let error = #expect(throws: DecodingError.self) { try read(Date.self, text) }
        #expect(String(describing: error).contains("JSONOptions.dates"))
    }

    @Test(arguments: [1e12, -1e300, .nan])
    func `a date outside the years 0 to 9999 is an error`(seconds: Double) {
        #expect(throws: SerializationError.self) { try write(Date(timeIntervalSince1970: seconds)) }
    }

    @Test func `a decimal is read exactly from a number or from a string`() throws {
        let price = Decimal(999) / 100
        #expect(try write(price) == "9.99")
        #expect(try read([Decimal].self, #"[9.99,"9.99",999E-2]"#) == [price, price, price])
    }

    @Test(arguments: [
        #""9.99 EUR""#, #""""#, "1e400", "1e-400", "1e32767", "1e99999999999999999999", "true",
        String(repeating: "9", count: 250), String(repeating: "9", count: 100_000),
    ])
    func `a decimal that is malformed or out of range is an error`(text: String) {
        #expect(throws: DecodingError.self) { try read(Decimal.self, text) }
    }

    @Test func `a dictionary with scalar keys is an object, and is also read from an array`() throws
    {
        let id = Invoice().invoiceNumber
        #expect(try write([Color.red: 1, .green: 2]) == #"{"green":2,"red":1}"#)
        #expect(try write([id: 1]) == "{\"\(id)\":1}")
        #expect(try write([Int64(-5): [true: 1.5]]) == #"{"-5":{"true":1.5}}"#)
        #expect(try write([Color: Int]()) == "{}")
        #expect(
            try read([Int64: [Bool: Double]].self, #"{"-5":{"true":1.5}}"#) == [-5: [true: 1.5]])
        #expect(try read([UUID: Int].self, "{\"\(id)\":1}") == [id: 1])
        #expect(try read([Color: Int].self, #"["red",1]"#) == [.red: 1])
        #expect(throws: DecodingError.self) { try read([Int64: Int].self, #"{"1":"2"}"#) }
    }

    @Test func `a dictionary with composite keys is an array that is sorted by key`() throws {
        #expect(try write([[3]: 0, [1]: 0, [2]: 0]) == "[[1],0,[2],0,[3],0]")
    }

    @Test func `infinity and NaN are strings as in JSONEncoder if the options name them`() throws {
        let options = JSONOptions(
            nonConformingFloats: .convertToString(
                positiveInfinity: "Infinity", negativeInfinity: "-Infinity", nan: "NaN"))
        encoder.nonConformingFloatEncodingStrategy = .convertToString(
            positiveInfinity: "Infinity", negativeInfinity: "-Infinity", nan: "NaN")
        let values: [Double] = [.infinity, -.infinity, .nan, 1.5]
        let text = try write(values, options)
        #expect(try text == foundationText(values))
        #expect(try "\(read([Float].self, text, options))" == "[inf, -inf, nan, 1.5]")
        #expect(try read(Decimal.self, write(Decimal.nan, options), options).isNaN)
        #expect(throws: DecodingError.self) { try read([Double].self, text) }
        #expect(throws: SerializationError.self) { try write(Decimal.nan) }
    }

    @Test func `custom strategies encode and decode dates, data and keys`() throws {
        struct Event: Codable, Equatable {
            var day = Date(timeIntervalSince1970: 172_800)
            var body = Data("hi".utf8)
        }
        let options = JSONOptions(
            dates: .custom(
                encode: { try ($0.timeIntervalSince1970 / 86_400).encode(to: $1) },
                decode: { Date(timeIntervalSince1970: try Double(from: $0) * 86_400) }),
            data: .custom(
                encode: { try String(decoding: $0, as: UTF8.self).encode(to: $1) },
                decode: { Data(try String(from: $0).utf8) }),
            keys: .custom(encode: { $0.uppercased() }, decode: { $0.lowercased() }))
        #expect(try write(Event(), options) == #"{"BODY":"hi","DAY":2}"#)
        #expect(try read(Event.self, #"{"BODY":"hi","DAY":2}"#, options) == Event())
    }

    @Test func `the UUID serde writes lowercase text like Kafka's UUID serde`() throws {
        let (id, bytes) = (
            Invoice().invoiceNumber, Array("ab010203-0405-0607-0809-0a0b0c0d0e0f".utf8)
        )
        #expect(try UUID.serde.serialize(id, context: context) == bytes)
        #expect(try UUID.serde.deserialize(bytes, context: context) == id)
        #expect(throws: SerializationError.self) {
            try UUID.serde.deserialize([1], context: context)
        }
    }
}

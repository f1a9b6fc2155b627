import ConnectAPI
import ConnectFormats
import Testing
import TimeFormats

@Suite struct DataModelTests {
    @Test(
        arguments: [
            ("12.34", [0x04, 0xD2]), ("-128", [0x80]), ("128", [0, 0x80]), ("0.00", [0]),
            ("1.2E+7", [12]), ("1E-7", [1]),
            ("9223372036854775808", [0, 0x80, 0, 0, 0, 0, 0, 0, 0]),
            ("-9223372036854775808", [0x80, 0, 0, 0, 0, 0, 0, 0]),
            ("-1844674407370955161.6", [0xFF, 0, 0, 0, 0, 0, 0, 0, 0]),
        ] as [(String, [UInt8])])
    func `a decimal converts between text and two's-complement bytes`(text: String, bytes: [UInt8])
        throws
    {
        let number = try #require(BigDecimal(text))
        #expect(number.unscaledBytes == bytes)
        #expect(BigDecimal(unscaledBytes: bytes, scale: number.scale) == number)
        #expect(number.description == text)
    }

    @Test func `a decimal rejects malformed text, excessive sizes and rounding`() {
        #expect(
            ["", "-", ".", "1..2", "1e", "1e999999", "1e-2147483648", "NaN", "1 "].compactMap(
                BigDecimal.init) == [])
        #expect(BigDecimal(unscaledBytes: Array(repeating: 1, count: 100_000), scale: 0) == nil)
        #expect(BigDecimal("1.50")?.rescaled(to: 1) == BigDecimal("1.5"))
        #expect(BigDecimal("-1.5")?.rescaled(to: 20)?.plainText == "-1.50000000000000000000")
        #expect(BigDecimal("1.55")?.rescaled(to: 1) == nil)
    }

    @Test func `a struct rejects a value that does not match its field`() throws {
        var row = Struct(.struct(["id": .int32, "day": Schema.date.optional()]))
        try row.put("day", .date(1))
        for (name, value) in [
            ("id", Value.null), ("id", .int64(1)), ("day", .int32(1)), ("other", .null),
        ] {
            #expect(throws: ConnectError.self) { try row.put(name, value) }
        }
        #expect(row.values == [.null, .date(1)])
    }

    @Test func `source partitions are equal regardless of entry order and integer width`() {
        let partitions: Set<SourcePartition> = [
            ["a": .int32(1), "b": .null], ["b": .null, "a": .int64(1)], ["a": .int8(2)],
        ]
        #expect(partitions.count == 2)
    }

    @Test func `validation reports every invalid setting without revealing a password`() throws {
        let secret = ConfigKey.password("key", "").require("The value is too short.") {
            $0.value.count > 7
        }
        let definition: ConfigDefinition = [
            secret, ConfigKey.int("size", default: 1, in: 1...9, ""), ConfigKey.list("list", ""),
        ]
        let problems = definition.validate(["key": "hunter2", "size": "10"])
        #expect(problems.map(\.name) == ["key", "size", "list"])
        #expect(
            problems[0].message
                == "Invalid value [hidden] for configuration key: The value is too short.")
        let config = try definition.parse(["key": "hunter22", "list": "", "db.password": "x"])
        #expect(
            "\(config) \(config[secret])" == "db.password=[hidden], key=[hidden], list= [hidden]")
    }

    @Test
    func `the plug-in registry resolves a short name only among plug-ins of the requested type`()
        throws
    {
        for name in ["Json", "JsonConverter", "org.apache.kafka.connect.json.JsonConverter"] {
            #expect(try registry.makeConverter(name, properties: [:], isKey: true) is JSONConverter)
        }
        let error = #expect(throws: ConnectError.self) {
            try registry.makePredicate("Json", properties: [:])
        }
        #expect(error?.remedy?.split(separator: ",").count == 3)
    }

    @Test func `interrupting a task runs only the interruption handlers that are still registered`()
    {
        let (interruption, active, finished) = (Interruption(), Interruption(), Interruption())
        interruption.withHandler(finished.request, during: {})
        interruption.withHandler(active.request, during: interruption.request)
        #expect(active.isRequested && !finished.isRequested)
        interruption.withHandler(finished.request, during: {})
        #expect(finished.isRequested)
    }

    // The expected values are from GNU date.
    @Test(
        arguments: [
            ("America/New_York", 1_710_053_999, "2024-03-10 01:59:59 -05:00"),
            ("America/New_York", 1_710_054_000, "2024-03-10 03:00:00 -04:00"),
            ("Europe/Paris", 4_118_083_200, "2100-07-01 02:00:00 +02:00"),
            ("Australia/Lord_Howe", 4_102_444_800, "2100-01-01 11:00:00 +11:00"),
            ("Australia/Lord_Howe", 4_118_083_200, "2100-07-01 10:30:00 +10:30"),
            ("Asia/Kolkata", 0, "1970-01-01 05:30:00 +05:30"),
            ("GMT-5", 0, "1969-12-31 19:00:00 -05:00"),
        ] as [(String, Int64, String)])
    func `a time zone returns the correct UTC offset across daylight saving changes`(
        id: String, seconds: Int64, text: String
    ) throws {
        let (zone, instant) = (try #require(TimeZone(id: id)), seconds * 1_000)
        #expect(
            try DateFormat("YYYY-MM-dd HH:mm:ss ZZ", dialect: .joda).format(instant, in: zone)
                == text)
        #expect(zone.millis(fromLocal: instant + zone.offset(atMillis: instant)) == instant)
    }

    @Test func `a time zone name cannot refer to a file outside the time zone database`() {
        #expect(
            ["../../../etc/localtime", "Europe", "", "Mars/Base", "+25:00"].compactMap(
                TimeZone.init
            ).isEmpty)
    }
}

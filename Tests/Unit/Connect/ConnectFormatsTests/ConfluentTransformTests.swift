import ConnectAPI
import ConnectFormats
import Testing

struct ConfluentTransformTests {
    private static let order =
        #"{"id":7,"status":"paid","note":null,"day":"2020.02.29","to":{"city":"Oslo"},"lines":[{"n":1},{"n":2.5}]}"#

    /// Returns the topic and the value of the transformed record, `dropped`, or the kind of the error.
    private func outcome(_ name: String, _ config: [String: String], of json: String? = order)
        -> String
    {
        do {
            let value = try JSONConverter(schemasEnabled: false).decode(
                json.map { Array($0.utf8) }, topic: "t")
            let record = ConnectRecord(
                topic: "t", key: SchemaAndValue(.string, .string("k")), value: value,
                headers: [Header("h", SchemaAndValue(.string, .string("routed")))])
            let transform = try registry.makeTransformation(
                "io.confluent.connect.transforms.\(name)", properties: config)
            guard let result = try transform.apply(record) else { return "dropped" }
            return result.topic + (result.key.value.isNull ? " without key" : "")
        } catch {
            return "\(error.kind)"
        }
    }

    @Test
    func `the filter evaluates JSON paths, and rejects the syntax that it does not implement`() {
        let cases: [String: [String]] = [
            "t": [
                "$[?(@.status == 'paid')]", #"$.[?(@.id >= 7 && @['to'].city != "Bern")]"#,
                "$.to.city",
                "$.lines[?(@.n > 2)]", "$[?(@.id in [1, 7])]", "$[?(@.status =~ /PA.*/i)]",
                "$[?(!@.absent)]",
                "$[?(@.absent == 1 || @.lines[-1].n == 2.5)]", "$[?(@.note == null)]",
                "$[?(@.id == '7')]",
                "$[?(@.status contains 'ai')]",
            ],
            "dropped": [
                "$[?(@.id < 7)]", "$[?(@.note)]", "$.lines[?(@.n > 3)]", "$[?(@.id nin [7])]",
                "$[?(@.id == 1 && @.absent == 1)]", "$[?(!(@.id == 7))]",
            ],
            "data": ["$[?(@.absent == 1)]", "$.to.absent", "$.note"],
            "config": [
                "$..id", "$.lines[*]", "id", "$[?(@.id = 7)]", "$[?(@.lines.length() > 1)]",
                "$.id == 7",
                "$[?" + String(repeating: "(", count: 100_000),
            ],
        ]
        for (expected, conditions) in cases {
            for condition in conditions {
                let actual = outcome(
                    "Filter$Value", ["filter.condition": condition, "filter.type": "include"])
                #expect(actual == expected, "\(condition.prefix(60))")
            }
        }
    }

    @Test func `each transform routes, drops or rejects a record as its settings specify`() {
        let excluding = ["filter.condition": "$[?(@.id == 7)]", "filter.type": "exclude"]
        let cases: [(String, [String: String], value: String?, expected: String)] = [
            ("Filter$Value", excluding, Self.order, "dropped"),
            ("Filter$Value", excluding, nil, "data"),
            (
                "Filter$Value", excluding.merging(["missing.or.null.behavior": "include"]) { $1 },
                nil, "t"
            ),
            ("TombstoneHandler", [:], nil, "dropped"), ("TombstoneHandler", [:], Self.order, "t"),
            ("TombstoneHandler", ["behavior": "fail"], nil, "data"),
            ("Drop$Key", [:], nil, "t without key"),
            ("Drop$Key", ["schema.behavior": "validate"], nil, "data"),
            ("ExtractTopic$Key", [:], nil, "k"),
            ("ExtractTopic$Value", ["field": "status"], Self.order, "paid"),
            ("ExtractTopic$Value", ["field": #"$["to"]["city"]"#], Self.order, "Oslo"),
            ("ExtractTopic$Value", ["field": "note"], Self.order, "data"),
            (
                "ExtractTopic$Value", ["field": "note", "skip.missing.or.null": "true"], Self.order,
                "t"
            ),
            ("ExtractTopic$Header", ["field": "h"], nil, "routed"),
            ("MessageTimestampRouter", ["message.timestamp.keys": "status"], Self.order, "data"),
            (
                "MessageTimestampRouter",
                ["message.timestamp.keys": "note,day", "topic.timestamp.format": "yyyyMM"],
                Self.order, "t-202002"
            ),
        ]
        for (name, config, value, expected) in cases {
            #expect(outcome(name, config, of: value) == expected, "\(name) \(config)")
        }
    }
}

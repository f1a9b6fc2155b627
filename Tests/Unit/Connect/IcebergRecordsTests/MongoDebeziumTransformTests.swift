import ConnectAPI
import ConnectFormats
import ConnectorKit
import IcebergRecords
import Testing

struct MongoDebeziumTransformTests {
    private static let updateSchema = Schema.struct([
        "removedFields": .array(of: .string).optional(), "updatedFields": .optionalString,
    ]).optional()

    private func event(
        _ operation: String = "c", before: String? = nil, after: String? = nil,
        update: Value = .null
    ) throws -> ConnectRecord {
        let source = structure([
            "db": (.string, .string("shop")), "collection": (.string, .string("items")),
        ])
        let value = structure(
            name: "server.shop.items.Envelope",
            [
                "before": (.optionalString, before.map(Value.string) ?? .null),
                "after": (.optionalString, after.map(Value.string) ?? .null),
                "updateDescription": (Self.updateSchema, update),
                "source": (try #require(source.schema), source.value),
                "op": (.string, .string(operation)), "ts_ms": (.int64, .int64(5)),
            ])
        let key = structure(
            name: "server.shop.items.Key", ["id": (.string, .string(#"{"$numberLong":"7"}"#))])
        return sinkRecord(value, key: key).record
    }

    private func apply(
        _ record: ConnectRecord, _ properties: [String: String] = [:],
        transform: String = "MongoDebeziumTransform"
    ) throws -> ConnectRecord? {
        let result = try PluginRegistry(IcebergTransforms.all)
            .makeTransformation(
                "org.apache.iceberg.connect.transforms." + transform, properties: properties
            )
            .apply(record)
        if let result { try #require(result.value.schema).validate(result.value.value) }
        return result
    }

    /// Returns the converted value of a document's only field.
    private func converted(_ json: String, _ properties: [String: String] = [:]) throws -> Value? {
        try apply(event(after: #"{"a":\#(json)}"#), properties)?
            .value.value[field: "after"]?[field: "a"]
    }

    @Test func `a MongoDB event gets a typed key and typed documents, and keeps its other fields`()
        throws
    {
        let result = try #require(try apply(event(after: #"{"_id":{"$numberLong":"7"},"n":"x"}"#)))
        #expect(result.key == structure(["id": (.optionalInt64, .int64(7))]))
        #expect(result.value.schema?.name == "server.shop.items.Envelope")
        #expect(
            result.value.schema?.fields.map(\.name)
                == ["after", "updateDescription", "source", "op", "ts_ms"])
        #expect(result.value.value[field: "after"]?.struct?.values == [.int64(7), .string("x")])
    }

    @Test func `each scalar type of both versions of Extended JSON becomes its Connect type`()
        throws
    {
        let cases: [(json: String, value: Value)] = [
            ("null", .null), ("true", .boolean(true)), ("1", .int32(1)),
            ("3000000000", .int64(3_000_000_000)), ("1.0", .float64(1)),
            (#"{"$numberInt":"1"}"#, .int32(1)), (#"{"$numberLong":"1"}"#, .int64(1)),
            (#"{"$numberDouble":"-Infinity"}"#, .float64(-.infinity)),
            (#"{"$numberDecimal":"1.50"}"#, .string("1.50")),
            (#"{"$oid":"0123456789abcdef01234567"}"#, .string("0123456789abcdef01234567")),
            (#"{"$date":-5}"#, .timestamp(-5)), (#"{"$date":{"$numberLong":"5"}}"#, .timestamp(5)),
            (#"{"$date":"1970-01-01T00:00:01.5Z"}"#, .timestamp(1_500)),
            (#"{"$timestamp":{"t":2,"i":9}}"#, .timestamp(2_000)),
            (#"{"$binary":"AQI=","$type":"00"}"#, .bytes([1, 2])),
            (#"{"$binary":{"base64":"AQI=","subType":"00"}}"#, .bytes([1, 2])),
            (#"{"$uuid":"00010203-0405-0607-0809-0A0b0c0d0e0f"}"#, .bytes(Array(0..<16))),
            (#"{"$code":"f()"}"#, .string("f()")), (#"{"$symbol":"s"}"#, .string("s")),
            (#"{"$undefined":true}"#, .null),
        ]
        for (json, value) in cases { #expect(try converted(json) == value, "\(json)") }
    }

    @Test func `regular expressions, code with a scope and rare BSON types become structs`() throws
    {
        let cases = [
            (#"{"$regex":"^a","$options":"i"}"#, "Struct{regex=^a,options=i}"),
            (
                #"{"$regularExpression":{"pattern":"^a","options":"i"}}"#,
                "Struct{regex=^a,options=i}"
            ),
            (#"{"$code":"f()","$scope":{"x":1}}"#, "Struct{code=f(),scope=Struct{x=1}}"),
            (#"{"$minKey":1}"#, "Struct{$minKey=1}"),
        ]
        for (json, text) in cases { #expect(try converted(json)?.javaText == text) }
    }

    @Test func `the documents of an array get the union of their fields, and nulls stay null`()
        throws
    {
        #expect(try converted("[]") == .array([]))
        #expect(
            try converted("[[],[1,null]]") == .array([.array([]), .array([.int32(1), .null])]))
        guard case .array(let elements)? = try converted(#"[{"x":null},{"y":"b","x":1}]"#) else {
            Issue.record("The value is not an array.")
            return
        }
        #expect(elements.map(\.struct?.values) == [[.null, .null], [.int32(1), .string("b")]])
    }

    @Test func `an array of mixed types is a bad record unless arrays become documents`() throws {
        for json in [#"[1,"b"]"#, #"[{"x":1},{"x":"b"}]"#, "[[1],2]", "[{},2]"] {
            expectBadRecord("array_handling_mode=document") { try converted(json) }
        }
        #expect(
            try converted(#"[1,["b"]]"#, ["array_handling_mode": "document"])?.javaText
                == "Struct{_0=1,_1=Struct{_0=b}}")
    }

    @Test func `a partial update changes the pre-image, or else has only its fields and the ID`()
        throws
    {
        let update = Value.struct(
            Struct(Self.updateSchema, values: [.array([.string("b")]), .string(#"{"a":5,"c":6}"#)]))
        let merged = try apply(event("u", before: #"{"_id":7,"a":1,"b":2}"#, update: update))
        #expect(merged?.value.value[field: "before"]?.javaText == "Struct{_id=7,a=1,b=2}")
        #expect(merged?.value.value[field: "after"]?.javaText == "Struct{_id=7,a=5,c=6}")
        let partial = try apply(event("u", update: update))
        #expect(partial?.value.value[field: "after"]?.javaText == "Struct{a=5,c=6,_id=7}")
    }

    @Test func `a converted delete event works with upserts and with the Debezium transform`()
        throws
    {
        let result = try #require(try apply(event("d", before: #"{"_id":7}"#)))
        let change = try upsertChange(result.value, key: result.key)
        #expect(change.action == .delete)
        #expect(change.row.value[field: "_id"] == .int32(7))
        let flattened = try apply(result, transform: "DebeziumTransform")
        #expect(flattened?.value.value[field: "_cdc"]?[field: "source"] == .string("shop.items"))
    }

    @Test func `the MongoDB transform drops a heartbeat, and rejects what it cannot convert`()
        throws
    {
        let heartbeat = structure(
            name: "io.debezium.connector.common.Heartbeat", ["ts_ms": (.int64, .int64(1))])
        #expect(try apply(sinkRecord(heartbeat).record) == nil)
        expectBadRecord("schemas.enable") {
            try apply(sinkRecord(envelope("c", after: "{}")).record)
        }
        expectBadRecord("pre-image") { try apply(event("d")) }
        expectBadRecord("not the text of a document") { try apply(event(after: "[]")) }
        expectBadRecord("not JSON") { try converted("NaN") }
        for json in [#"{"$numberInt":"3000000000"}"#, #"{"$date":"soon"}"#, "99999999999999999999"]
        {
            expectBadRecord("'after.a'") { try converted(json) }
        }
    }
}

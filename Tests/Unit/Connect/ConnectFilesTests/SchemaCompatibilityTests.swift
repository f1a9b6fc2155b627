import ConnectAPI
import Testing

@testable import ConnectFiles

struct SchemaCompatibilityTests {
    @Test func `a record is converted only in the direction that the compatibility mode allows`() {
        let old = Schema.struct(name: "Row", ["id": .int32])
        let new = Schema.struct(
            name: "Row", ["id": .int32, "n": Schema.int8.modified { $0.defaultValue = .int8(3) }])
        func versioned(_ schema: Schema, _ version: Int32) -> Schema {
            schema.modified { $0.version = version }
        }
        let cases: [(SchemaCompatibility, from: Schema, to: Schema, expected: [Value]?)] = [
            (.never, old, new, nil), (.backward, old, new, [.int32(1), .int8(3)]),
            (.backward, new, old, nil),
            (.full, old, new, [.int32(1), .int8(3)]), (.forward, new, old, [.int32(1)]),
            (.backward, versioned(new, 1), versioned(old, 2), [.int32(1)]),
            (.backward, versioned(old, 2), versioned(new, 1), nil),
            (.forward, versioned(old, 1), versioned(new, 2), nil),
            (.backward, old, .struct(name: "Row", ["id": .int64]), [.int64(1)]),
            (.backward, old, .struct(name: "Row", ["id": .int16]), nil),
            (.backward, old, .struct(name: "Row", ["id": .date]), nil),
            (.backward, old, .struct(name: "Row", ["id": .int32, "required": .string]), nil),
            (.backward, old, .struct(name: "Other", ["id": .int32]), nil),
        ]
        for (index, (mode, source, target, expected)) in cases.enumerated() {
            let values: [Value] = Array([.int32(1), .int8(2)].prefix(source.fields.count))
            let result = mode.project(SchemaAndValue(Struct(source, values: values)), to: target)
            #expect(result?.value.struct?.values == expected, "case \(index)")
        }
    }
}

internal import Bytes
package import ConnectAPI
internal import SQLClient

extension Schema {
    /// Returns version 1 of the schema `io.debezium.NAME`.
    package static func debeziumSchema(_ kind: Kind, _ name: String) -> Schema {
        SchemaBuilder(kind, name: "io.debezium." + name, version: 1).build()
    }

    /// Returns version 1 of the struct schema `io.debezium.NAME`.
    package static func debeziumSchema(
        _ name: String, doc: String? = nil, _ fields: KeyValuePairs<String, Schema>
    ) -> Schema {
        Schema.struct(name: "io.debezium." + name, fields).modified {
            $0.version = 1
            $0.doc = doc
        }
    }

    package static func debeziumEnum(allowed labels: String) -> Schema {
        debeziumSchema(.string, "data.Enum").modified { $0.setParameter("allowed", labels) }
    }

    package static let variableScaleDecimal = debeziumSchema(
        "data.VariableScaleDecimal", doc: "Variable scaled decimal",
        ["scale": .int32, "value": .bytes])
    package static let point = debeziumSchema(
        "data.geometry.Point", doc: "Geometry (POINT)",
        ["x": .float64, "y": .float64, "wkb": .optionalBytes, "srid": .optionalInt32])
    package static let geometry = debeziumSchema(
        "data.geometry.Geometry", doc: "Geometry", ["wkb": .bytes, "srid": .optionalInt32])

    package static func decimal(precision: Int, scale: Int32) -> Schema {
        decimal(scale: scale).modified {
            $0.setParameter("connect.decimal.precision", String(precision))
        }
    }

    package static func bits(length: Int) -> Schema {
        debeziumSchema(.bytes, "data.Bits").modified { $0.setParameter("length", String(length)) }
    }

    package static func vector(_ name: String, of element: Schema) -> Schema {
        array(of: element).modified {
            $0.name = "io.debezium.data." + name
            $0.version = 1
        }
    }
}

extension BinaryMode {
    package var schema: Schema { self == .bytes ? .bytes : .string }

    package func connectValue(_ bytes: [UInt8]) -> Value {
        switch self {
        case .bytes: return .bytes(bytes)
        case .hex: return .string(bytes.hexadecimal)
        case .base64: return .string(SharedBytes(bytes).base64)
        case .base64URL:
            return .string(
                SharedBytes(bytes).base64URL
                    + String(repeating: "=", count: (3 - bytes.count % 3) % 3))
        }
    }
}

/// A check that a reader's Protobuf schema decodes a record to the same values as the writer's schema.
struct ProtobufValuePreservationCheck {
    let writerTypes: ProtobufTypes
    let readerTypes: ProtobufTypes

    /// Throws if the reader's schema declares a field that was written, but decodes a different value or no value.
    func checkValuesArePreserved(
        _ written: ProtobufValue.Fields, as writer: ProtobufMessage,
        with read: ProtobufValue.Fields, as reader: ProtobufMessage
    ) throws(PayloadError) {
        for (number, value) in written.sorted(by: { $0.key < $1.key }) {
            guard let old = writer.field(number: number), let new = reader.field(number: number)
            else { continue }
            let (before, after) = (value.elements, read[number]?.elements ?? [])
            var isPreserved = before.count == after.count
            if let oldType = writerTypes.message(of: old),
                let newType = readerTypes.message(of: new)
            {
                for (a, b) in zip(before, after) {
                    try checkValuesArePreserved(a.fields, as: oldType, with: b.fields, as: newType)
                }
            } else if isPreserved {
                isPreserved = before.elementsEqual(after) {
                    Self.comparableValue($0) == Self.comparableValue($1)
                }
            }
            guard isPreserved else {
                throw PayloadError(
                    "The field \(writer.fullName).\(old.name) was written as \(old.typeDescription). Reading it as "
                        + "the field \(new.name) of type \(new.typeDescription) loses or changes its value."
                )
            }
        }
    }

    /// Normalizes a value, so that values of wire-compatible types (such as `string` and `bytes`) can be compared.
    private static func comparableValue(_ value: ProtobufValue) -> ProtobufValue {
        switch value {
        case .bool(let value): .uint(value ? 1 : 0)
        case .int(let number): number < 0 ? value : .uint(UInt64(number))
        case .string(let text): .bytes(Array(text.utf8))
        case .float(let number): number.isNaN ? .string("NaN") : value
        case .double(let number): number.isNaN ? .string("NaN") : value
        case .uint, .bytes, .message, .list: value
        }
    }
}

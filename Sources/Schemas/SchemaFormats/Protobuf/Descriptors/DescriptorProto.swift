internal import Bytes

/// An encoded message of descriptor.proto, with access to its fields by number.
struct DescriptorProto {
    private var fields: [Int32: [ProtobufWireValue]] = [:]

    /// Parses an encoded message. If `bytes` is malformed, the message has no fields. No error is needed here, because
    /// libprotobuf reports a malformed descriptor when it links the descriptor.
    init(_ bytes: ArraySlice<UInt8>) {
        var reader = ProtobufWireReader(bytes)
        do {
            while let (number, value) = try reader.field() {
                fields[number, default: []].append(value)
            }
        } catch {
            fields = [:]
        }
    }

    func messageField(_ number: Int32) -> DescriptorProto {
        DescriptorProto(bytesFields(number).last ?? [])
    }

    func messageFields(_ number: Int32) -> [DescriptorProto] {
        bytesFields(number).map(DescriptorProto.init)
    }

    func stringField(_ number: Int32) -> String? { stringFields(number).last }

    func stringFields(_ number: Int32) -> [String] {
        bytesFields(number).map { String(decoding: $0, as: UTF8.self) }
    }

    func bytesFields(_ number: Int32) -> [ArraySlice<UInt8>] {
        fields[number, default: []].compactMap {
            if case .bytes(let bytes) = $0 { bytes } else { nil }
        }
    }

    func numericFields(_ number: Int32) -> [UInt64] {
        fields[number, default: []].compactMap { value in
            switch value {
            case .varint(let bits), .fixed64(let bits): bits
            case .bytes, .group, .fixed32: nil
            }
        }
    }

    func int32Field(_ number: Int32) -> Int32? {
        numericFields(number).last.map(Int32.init(truncatingIfNeeded:))
    }

    func boolField(_ number: Int32) -> Bool? { numericFields(number).last.map { $0 != 0 } }
}

/// One element of a file in two forms: as the parser produced it, and as the linker resolved it.
struct DescriptorPair {
    /// The element with type names and options as they were written.
    let parsed: DescriptorProto
    /// The element with fully qualified type names and interpreted options.
    let linked: DescriptorProto

    /// The name, which is field 1 of every kind of element.
    var name: String { parsed.stringField(1) ?? "" }

    func childElements(_ number: Int32) -> [DescriptorPair] {
        zip(parsed.messageFields(number), linked.messageFields(number)).map {
            DescriptorPair(parsed: $0, linked: $1)
        }
    }

    /// Returns the options that the element's field `number` contains.
    func options(_ number: Int32) -> [ProtobufOption] {
        let uninterpretedOption: Int32 = 999
        return parsed.messageField(number).messageFields(uninterpretedOption).map(
            ProtobufOption.init)
    }

    /// Returns the type name in the element's field `number`, or nil if there is none.
    func typeName(_ number: Int32) -> ProtobufTypeName? {
        guard let written = parsed.stringField(number), let resolved = linked.stringField(number)
        else {
            return nil
        }
        return ProtobufTypeName(written: written, fullName: String(resolved.dropFirst()))
    }
}

/// A reference to a message or an enum.
struct ProtobufTypeName: Sendable {
    /// The name as the file spells it, which may be relative to its scope.
    let written: String
    /// The fully qualified name, without the leading dot.
    let fullName: String
}

internal import Bytes
internal import Model

/// A value with a binary encoding for the channel between a node and its child process. Both processes run the same
/// executable, so the encoding has no versions.
protocol ChannelValue {
    init(from reader: inout ByteReader) throws
    func write(to writer: inout ByteWriter)
}

/// The error for a value that the other process cannot have written, such as an unknown case of an enum.
struct InvalidChannelValue: Error, CustomStringConvertible {
    let description: String

    init(_ name: String) { description = "the message has an invalid \(name)" }
}

extension ByteReader {
    mutating func read<Value: ChannelValue>(_ type: Value.Type = Value.self) throws -> Value {
        try Value(from: &self)
    }
}

extension ByteWriter {
    /// Writes the values in order.
    mutating func write(_ values: any ChannelValue...) {
        for value in values { value.write(to: &self) }
    }
}

extension ChannelValue where Self: FixedWidthInteger {
    init(from reader: inout ByteReader) throws { self = try reader.integer() }
    func write(to writer: inout ByteWriter) { writer.integer(self) }
}

extension Int: ChannelValue {}
extension Int32: ChannelValue {}
extension Int64: ChannelValue {}
extension UInt16: ChannelValue {}

extension Bool: ChannelValue {
    init(from reader: inout ByteReader) throws { self = try reader.bool() }
    func write(to writer: inout ByteWriter) { writer.bool(self) }
}

extension String: ChannelValue {
    init(from reader: inout ByteReader) throws {
        let count = try reader.uint32()
        guard let text = try reader.bytes(Int(count)).utf8 else {
            throw InvalidChannelValue("string")
        }
        self = text
    }

    func write(to writer: inout ByteWriter) {
        writer.uint32(UInt32(utf8.count))
        writer.utf8(self)
    }
}

extension Optional: ChannelValue where Wrapped: ChannelValue {
    init(from reader: inout ByteReader) throws {
        self = try reader.bool() ? .some(Wrapped(from: &reader)) : .none
    }

    func write(to writer: inout ByteWriter) {
        writer.bool(self != nil)
        self?.write(to: &writer)
    }
}

extension Array: ChannelValue where Element: ChannelValue {
    /// Every element has at least one byte, so a wrong count fails at the end of the input.
    init(from reader: inout ByteReader) throws {
        self.init()
        for _ in 0..<(try reader.uint32()) { append(try Element(from: &reader)) }
    }

    func write(to writer: inout ByteWriter) {
        writer.uint32(UInt32(count))
        for element in self { element.write(to: &writer) }
    }
}

extension Identifier: ChannelValue {
    init(from reader: inout ByteReader) throws { self.init(try String(from: &reader)) }
    func write(to writer: inout ByteWriter) { text.write(to: &writer) }
}

extension UUID: ChannelValue {
    init(from reader: inout ByteReader) throws {
        self.init(high: try reader.uint64(), low: try reader.uint64())
    }

    func write(to writer: inout ByteWriter) {
        writer.uint64(high)
        writer.uint64(low)
    }
}

extension BrokerID: ChannelValue {
    init(from reader: inout ByteReader) throws { self.init(try reader.int32()) }
    func write(to writer: inout ByteWriter) { writer.int32(rawValue) }
}

extension TopicPartition: ChannelValue {
    init(from reader: inout ByteReader) throws { self.init(try reader.read(), try reader.int32()) }
    func write(to writer: inout ByteWriter) { writer.write(topic, partition) }
}

extension Endpoint: ChannelValue {
    init(from reader: inout ByteReader) throws {
        let (listener, host) = (try String(from: &reader), try String(from: &reader))
        let port = try reader.uint16()
        guard let security = SecurityProtocol(rawValue: try reader.int16()) else {
            throw InvalidChannelValue("security protocol")
        }
        self.init(listener: listener, host: host, port: port, securityProtocol: security)
    }

    func write(to writer: inout ByteWriter) {
        writer.write(listener, host, port)
        writer.int16(securityProtocol.rawValue)
    }
}

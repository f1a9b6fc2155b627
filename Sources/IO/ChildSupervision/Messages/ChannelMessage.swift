internal import Bytes
internal import Telemetry

/// A message on the channel between a node and its child process.
protocol ChannelMessage: ChannelValue {
    /// The bytes that end the message. The channel sends them without a copy.
    var trailingBytes: SharedBytes { get }
}

/// A message from the node to its child process.
enum ParentMessage {
    /// A request to which the child process responds with `ChildMessage.completed`.
    enum Command: Int {
        /// Read the schemas topic to its end, update the broker's schema index, and keep the index current.
        case refreshSchemas
        /// Leave the group of the registry instances, so that another instance becomes the writer at once.
        case stopRegistry
    }

    /// The first message.
    case configure(ChildConfiguration)
    case setLogLevel(logger: String, LogLevel)
    case command(id: Int, Command)
    case result(queryID: Int, NodeQueryResult)
}

/// A message from the child process to the node.
enum ChildMessage {
    /// A periodic sign of life, with the current values of the child's counters and gauges.
    case heartbeat([RelayedSample])
    case query(id: Int, NodeQuery)
    case schemaIndex(SchemaIndexUpdate)
    case completed(commandID: Int, failure: String?)
}

/// The value of a counter or a gauge in the child process.
struct RelayedSample: Hashable {
    let metric: String
    let labels: [String]
    let value: Int64
}

extension ParentMessage: ChannelMessage {
    init(from reader: inout ByteReader) throws {
        switch try reader.read(Int.self) {
        case 0: self = .configure(try reader.read())
        case 1:
            let logger = try String(from: &reader)
            guard let level = LogLevel(rawValue: try reader.read()) else {
                throw InvalidChannelValue("log level")
            }
            self = .setLogLevel(logger: logger, level)
        case 2:
            let id = try Int(from: &reader)
            guard let command = Command(rawValue: try reader.read()) else {
                throw InvalidChannelValue("command")
            }
            self = .command(id: id, command)
        case 3: self = .result(queryID: try reader.read(), try reader.read())
        default: throw InvalidChannelValue("type")
        }
    }

    func write(to writer: inout ByteWriter) {
        switch self {
        case .configure(let configuration): writer.write(0, configuration)
        case .setLogLevel(let logger, let level): writer.write(1, logger, level.rawValue)
        case .command(let id, let command): writer.write(2, id, command.rawValue)
        case .result(let id, let result): writer.write(3, id, result)
        }
    }

    var trailingBytes: SharedBytes {
        guard case .result(_, let result) = self else { return .empty }
        return result.trailingBytes
    }
}

extension ChildMessage: ChannelMessage {
    init(from reader: inout ByteReader) throws {
        switch try reader.read(Int.self) {
        case 0: self = .heartbeat(try reader.read())
        case 1: self = .query(id: try reader.read(), try reader.read())
        case 2: self = .schemaIndex(try reader.read())
        case 3:
            self = .completed(commandID: try reader.read(), failure: try reader.read(String?.self))
        default: throw InvalidChannelValue("type")
        }
    }

    func write(to writer: inout ByteWriter) {
        switch self {
        case .heartbeat(let samples): writer.write(0, samples)
        case .query(let id, let query): writer.write(1, id, query)
        case .schemaIndex(let update): writer.write(2, update)
        case .completed(let id, let failure): writer.write(3, id, failure)
        }
    }

    var trailingBytes: SharedBytes { .empty }
}

extension RelayedSample: ChannelValue {
    init(from reader: inout ByteReader) throws {
        self.init(metric: try reader.read(), labels: try reader.read(), value: try reader.int64())
    }

    func write(to writer: inout ByteWriter) { writer.write(metric, labels, value) }
}

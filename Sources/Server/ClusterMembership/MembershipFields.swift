internal import Bytes
package import Controller
package import Model
package import Wire

/// The tagged fields that Martlet adds to BrokerRegistration and BrokerHeartbeat (docs/design/replication.md and
/// decision 0138). Apache Kafka ignores them. A malformed field is treated as absent, which is safe for each of these
/// fields.
package enum MembershipFields {
    private enum Tag: UInt32 {
        case process = 0x4d0a
        case duplicateVerdict = 0x4d0b
        case logEnds = 0x4d0c
        case rejectedProcesses = 0x4d0d
        case logStartOffsets = 0x4d0e
    }

    // MARK: BrokerRegistration

    /// Encodes the description of the registering process.
    ///
    /// - Parameter previousEpoch: The broker epoch in the log directories. The standard field holds this epoch only
    ///   after a clean shutdown, because an Apache Kafka controller trusts the logs of a broker that reports it.
    static func field(_ process: BrokerProcess, previousEpoch: BrokerEpoch) -> RawTaggedField {
        var writer = ByteWriter()
        writer.uuid(process.id)
        writer.int64(previousEpoch.rawValue)
        writer.bool(process.followsCleanShutdown)
        writer.bool(process.isDuplicate)
        writer.bool(process.isRelocated)
        return RawTaggedField(tag: Tag.process.rawValue, data: writer.finish())
    }

    package static func process(in fields: [RawTaggedField])
        -> (process: BrokerProcess, previousEpoch: BrokerEpoch)?
    {
        decode(.process, in: fields) { reader throws(DecodeError) in
            let id = try reader.uuid()
            let epoch = BrokerEpoch(try reader.int64())
            let process = BrokerProcess(
                id: id, followsCleanShutdown: try reader.bool(), isDuplicate: try reader.bool(),
                isRelocated: try reader.bool())
            return (process, epoch)
        }
    }

    /// The empty field with which a response states that the sender duplicates the ID of a running broker.
    package static var duplicateVerdict: RawTaggedField {
        RawTaggedField(tag: Tag.duplicateVerdict.rawValue, data: .empty)
    }

    static func hasDuplicateVerdict(_ fields: [RawTaggedField]) -> Bool {
        fields.contains { $0.tag == Tag.duplicateVerdict.rawValue }
    }

    // MARK: BrokerHeartbeat request

    /// Encodes the log end offsets of a broker's replicas as tagged fields.
    ///
    /// The first field lists `logEnds`. A second field lists the log start offsets of the same replicas, in the same
    /// order. The second field is omitted if all log start offsets are zero.
    static func fields(_ logEnds: [ReplicaLogEnd]) -> [RawTaggedField] {
        let ends = encode(logEnds, as: .logEnds) { writer, logEnd in
            write(logEnd.request, to: &writer)
            writer.int64(logEnd.endOffset.rawValue)
            writer.int64(logEnd.highWatermark.rawValue)
            writer.unsignedVarint(UInt32(logEnd.epochEnds.count))
            for end in logEnd.epochEnds {
                writer.int32(end.epoch.rawValue)
                writer.int64(end.offset.rawValue)
            }
        }
        guard logEnds.contains(where: { $0.startOffset != .zero }) else { return ends }
        return ends + encode(logEnds, as: .logStartOffsets) { $0.int64($1.startOffset.rawValue) }
    }

    package static func logEnds(in fields: [RawTaggedField]) -> [ReplicaLogEnd] {
        var startOffsets = logStartOffsets(in: fields).makeIterator()
        return decodeList(.logEnds, in: fields, countMax: LogEndRequest.countMax) {
            reader throws(DecodeError) in
            let request = try readRequest(from: &reader)
            let endOffset = Offset(try reader.int64())
            let highWatermark = Offset(try reader.int64())
            var epochEnds: [OffsetAndEpoch] = []
            for _ in 0..<(try readCount(from: &reader, atMost: ReplicaLogEnd.epochsMax)) {
                let epoch = LeaderEpoch(try reader.int32())
                epochEnds.append(OffsetAndEpoch(offset: Offset(try reader.int64()), epoch: epoch))
            }
            return ReplicaLogEnd(
                request: request, startOffset: startOffsets.next() ?? .zero, endOffset: endOffset,
                highWatermark: highWatermark, epochEnds: epochEnds)
        }
    }

    private static func logStartOffsets(in fields: [RawTaggedField]) -> [Offset] {
        decodeList(.logStartOffsets, in: fields, countMax: LogEndRequest.countMax) {
            reader throws(DecodeError) in Offset(try reader.int64())
        }
    }

    static func fields(echoing processIDs: [UUID]) -> [RawTaggedField] {
        encode(processIDs, as: .rejectedProcesses) { writer, id in writer.uuid(id) }
    }

    package static func echoedProcessIDs(in fields: [RawTaggedField]) -> [UUID] {
        decodeList(.rejectedProcesses, in: fields, countMax: RejectedProcess.countMax) {
            reader throws(DecodeError) in try reader.uuid()
        }
    }

    // MARK: BrokerHeartbeat response

    package static func fields(_ reply: BrokerHeartbeatReply) -> [RawTaggedField] {
        let requests = encode(reply.logEndRequests, as: .logEnds) { write($1, to: &$0) }
        let rejected = encode(reply.rejectedProcesses, as: .rejectedProcesses) { writer, process in
            writer.int32(process.broker.rawValue)
            writer.uuid(process.processID)
            writer.bool(process.isDuplicate)
            writer.unsignedVarint(UInt32(process.address.utf8.count))
            writer.utf8(process.address)
        }
        return requests + rejected
    }

    static func logEndRequests(in fields: [RawTaggedField]) -> [LogEndRequest] {
        decodeList(.logEnds, in: fields, countMax: LogEndRequest.countMax, element: readRequest)
    }

    static func rejectedProcesses(in fields: [RawTaggedField]) -> [RejectedProcess] {
        decodeList(.rejectedProcesses, in: fields, countMax: RejectedProcess.countMax) {
            reader throws(DecodeError) in
            let broker = BrokerID(try reader.int32())
            let id = try reader.uuid()
            let isDuplicate = try reader.bool()
            let length = Int(try reader.unsignedVarint())
            return RejectedProcess(
                broker: broker, processID: id, address: try reader.string(length),
                isDuplicate: isDuplicate)
        }
    }

    // MARK: Encoding

    private static func write(_ request: LogEndRequest, to writer: inout ByteWriter) {
        writer.uuid(request.key.topicID.uuid)
        writer.int32(request.key.partition)
        writer.int32(request.leaderEpoch.rawValue)
    }

    private static func readRequest(from reader: inout ByteReader) throws(DecodeError)
        -> LogEndRequest
    {
        let key = PartitionKey(TopicID(try reader.uuid()), try reader.int32())
        return LogEndRequest(key: key, leaderEpoch: LeaderEpoch(try reader.int32()))
    }

    private static func readCount(from reader: inout ByteReader, atMost limit: Int)
        throws(DecodeError) -> Int
    {
        let count = Int(try reader.unsignedVarint())
        guard count <= limit else { throw .invalidLength(count) }
        return count
    }

    /// Returns one field that holds the list, or no field if the list is empty.
    private static func encode<Element>(
        _ list: [Element], as tag: Tag, element: (inout ByteWriter, Element) -> Void
    ) -> [RawTaggedField] {
        guard !list.isEmpty else { return [] }
        var writer = ByteWriter()
        writer.unsignedVarint(UInt32(list.count))
        for value in list { element(&writer, value) }
        return [RawTaggedField(tag: tag.rawValue, data: writer.finish())]
    }

    private static func decodeList<Element>(
        _ tag: Tag, in fields: [RawTaggedField], countMax: Int,
        element: (inout ByteReader) throws(DecodeError) -> Element
    ) -> [Element] {
        let list: [Element]? = decode(tag, in: fields) { reader throws(DecodeError) in
            let count = try readCount(from: &reader, atMost: countMax)
            return try (0..<count).map { _ throws(DecodeError) in try element(&reader) }
        }
        return list ?? []
    }

    private static func decode<Value>(
        _ tag: Tag, in fields: [RawTaggedField],
        value: (inout ByteReader) throws(DecodeError) -> Value
    ) -> Value? {
        guard let field = fields.first(where: { $0.tag == tag.rawValue }) else { return nil }
        var reader = ByteReader(field.data)
        do throws(DecodeError) {
            return try value(&reader)
        } catch {
            return nil
        }
    }
}

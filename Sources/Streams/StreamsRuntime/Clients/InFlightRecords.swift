internal import StreamsCore

/// The number and the origins of a producer's unacknowledged records.
///
/// A record needs no memory here, because its token in delivery reports encodes its origin. The low 32 bits of a token
/// are the low bits of the input offset. The high 32 bits are the index of a `Source`, which many records share.
struct InFlightRecords {
    /// The task and the origin of a record, without the low 32 bits of the input offset.
    private struct Source: Hashable {
        let task: StreamTaskID
        let purpose: OutputRecord.Purpose
        let processor: String?
        let topic: String?
        let partition: Int32
        let baseOffset: Int64
    }

    private static var lowBits: Int64 { 0xFFFF_FFFF }

    /// The number of records that the producer has buffered and not yet reported.
    var count = 0
    private var sources: [Source] = []
    private var indices: [Source: Int] = [:]

    /// Returns the token for a record. Records with the same origin have the same token.
    mutating func token(for record: OutputRecord, of task: StreamTaskID) -> UInt64 {
        let offset = record.origin.input?.offset ?? 0
        let source = Source(
            task: task, purpose: record.origin.purpose, processor: record.origin.processor,
            topic: record.origin.input?.topic, partition: record.origin.input?.partition ?? 0,
            baseOffset: offset & ~Self.lowBits)
        if !sources.indices.contains(record.sourceHint) || sources[record.sourceHint] != source {
            record.sourceHint = index(of: source)
        }
        return UInt64(record.sourceHint) << 32 | UInt64(offset & Self.lowBits)
    }

    /// Returns the task and the origin of an unacknowledged record.
    func origin(of token: UInt64) -> (task: StreamTaskID, origin: OutputOrigin) {
        let source = sources[Int(token >> 32)]
        let offset = source.baseOffset | Int64(token & UInt64(Self.lowBits))
        let input = source.topic.map {
            InputPosition(topic: $0, partition: source.partition, offset: offset)
        }
        return (
            source.task,
            OutputOrigin(purpose: source.purpose, processor: source.processor, input: input)
        )
    }

    /// Removes all sources if no token is in use, so that closed tasks and deleted topics do not accumulate.
    mutating func removeUnusedSources() {
        if count == 0 { (sources, indices) = ([], [:]) }
    }

    private mutating func index(of source: Source) -> Int {
        if let index = indices[source] { return index }
        indices[source] = sources.count
        sources.append(source)
        return sources.count - 1
    }
}

internal import Bytes
package import Model
package import Ports
package import Replicas
internal import Shares
package import Wire

/// The encoder of ShareFetch responses (v1 and v2). Like `FetchResponseRenderer`, it does not copy the records.
package enum ShareFetchResponseRenderer {
    /// The result for one partition.
    package struct Partition {
        package let key: PartitionKey
        package let answer: ShareAnswer
        /// The error code of the request's acknowledgements for this partition.
        package let acknowledgement: ErrorCode

        package init(key: PartitionKey, answer: ShareAnswer, acknowledgement: ErrorCode) {
            self.key = key
            self.answer = answer
            self.acknowledgement = acknowledgement
        }
    }

    package struct Head {
        package let correlationID: Int32
        var error = ErrorCode.none
        /// The acquisition lock timeout.
        package var lock = Duration.zero
        package var pause = Duration.zero

        package init(
            correlationID: Int32, error: ErrorCode = .none, lock: Duration = .zero,
            pause: Duration = .zero
        ) {
            self.correlationID = correlationID
            self.error = error
            self.lock = lock
            self.pause = pause
        }
    }

    /// Returns the complete frame, including its length prefix. Partitions of the same topic must be adjacent.
    package static func render(
        _ head: Head, _ partitions: [Partition], nodes: [LeaderEndpoints.Found]
    ) throws(EncodeError) -> [OutgoingPiece] {
        var frame = FrameWriter(
            correlationID: head.correlationID, isFlexible: true,
            capacity: 64 + partitions.count * 80)
        frame.writer.int32(Int32(clamping: head.pause.inMilliseconds))
        frame.writer.int16(head.error.rawValue)
        frame.writer.compact(nil)
        frame.writer.int32(Int32(clamping: head.lock.inMilliseconds))
        let topics = partitions.chunked { $0.key.topicID == $1.key.topicID }
        frame.writer.unsignedVarint(UInt32(topics.count + 1))
        for topic in topics {
            guard let id = topic.first?.key.topicID else { continue }
            frame.writer.uint64(id.uuid.high)
            frame.writer.uint64(id.uuid.low)
            frame.writer.unsignedVarint(UInt32(topic.count + 1))
            for partition in topic { write(partition, into: &frame) }
            frame.writer.unsignedVarint(0)
        }
        frame.writer.unsignedVarint(UInt32(nodes.count + 1))
        for node in nodes {
            frame.writer.int32(node.id.rawValue)
            frame.writer.compact(node.host)
            frame.writer.int32(node.port)
            frame.writer.compact(node.rack?.text)
            frame.writer.unsignedVarint(0)
        }
        frame.writer.unsignedVarint(0)
        return try frame.finish()
    }

    private static func write(_ partition: Partition, into frame: inout FrameWriter) {
        let answer = partition.answer
        frame.writer.int32(partition.key.partition)
        frame.writer.int16(answer.error.rawValue)
        frame.writer.compact(nil)
        frame.writer.int16(partition.acknowledgement.rawValue)
        frame.writer.compact(nil)
        frame.writer.int32((answer.currentLeader?.id ?? .none).rawValue)
        frame.writer.int32((answer.currentLeader?.epoch ?? .none).rawValue)
        frame.writer.unsignedVarint(0)
        frame.writer.unsignedVarint(UInt32(answer.recordBytes + 1))
        frame.add(answer.records)
        frame.writer.unsignedVarint(UInt32(answer.acquired.count + 1))
        for records in answer.acquired {
            frame.writer.int64(records.first.rawValue)
            frame.writer.int64(records.end.rawValue - 1)
            frame.writer.int16(records.deliveries)
            frame.writer.unsignedVarint(0)
        }
        frame.writer.unsignedVarint(0)
    }
}

extension Array {
    /// Splits the array into runs in which `belongs` holds for each pair of adjacent elements.
    package func chunked(_ belongs: (Element, Element) -> Bool) -> [ArraySlice<Element>] {
        var chunks: [ArraySlice<Element>] = []
        var begin = startIndex
        for index in indices.dropFirst() where !belongs(self[index - 1], self[index]) {
            chunks.append(self[begin..<index])
            begin = index
        }
        if begin < endIndex { chunks.append(self[begin...]) }
        return chunks
    }
}

internal import Bytes

/// The metadata of a committed input offset (Kafka's `TopicPartitionMetadata`).
package struct CommitMetadata: Hashable, Sendable {
    /// The largest timestamp that was processed in the partition, or -1 before the first record.
    package var partitionTime: Int64
    package var processorMetadata: [String: Int64]
    /// The ID of the topic to which the committed offset refers, or nil if the ID is unknown. The encoded metadata
    /// stores the ID after the fields that Kafka Streams defines, so Kafka Streams ignores the ID
    /// (docs/design/streams.md).
    package var topicID: String?

    package init(
        partitionTime: Int64, processorMetadata: [String: Int64] = [:], topicID: String? = nil
    ) {
        self.partitionTime = partitionTime
        self.processorMetadata = processorMetadata
        self.topicID = topicID
    }

    /// Decodes commit metadata of version 1 or 2. Returns nil for other text, such as the empty string after a reset.
    package init?(encoded: String) {
        guard let bytes = SharedBytes(base64: encoded)?.array, bytes.first == 1 || bytes.first == 2
        else { return nil }
        var reader = BigEndianReader(bytes, position: 1)
        guard let time = reader.int64() else { return nil }
        self.init(partitionTime: time)
        guard bytes[0] == 2, let count = reader.int32() else { return }
        for _ in 0..<max(count, 0) {
            guard case let name?? = reader.readLengthPrefixedBytes(), let value = reader.int64()
            else { return nil }
            processorMetadata[String(decoding: name, as: UTF8.self)] = value
        }
        if case let id?? = reader.readLengthPrefixedBytes() {
            topicID = String(decoding: id, as: UTF8.self)
        }
    }

    package var encoded: String {
        var bytes: [UInt8] = [2]
        bytes.append(int64: partitionTime)
        if !processorMetadata.isEmpty || topicID != nil {
            bytes.append(int32: Int32(clamping: processorMetadata.count))
        }
        for (name, value) in processorMetadata.sorted(by: { $0.key < $1.key }) {
            bytes.append(sized: Array(name.utf8))
            bytes.append(int64: value)
        }
        if let topicID { bytes.append(sized: Array(topicID.utf8)) }
        return SharedBytes(bytes).base64
    }
}

/// The committed offset of one input partition of a task. The task ID supplies the partition number.
package struct InputOffset: Hashable, Sendable {
    package var topic: String
    /// The offset of the next record to process.
    package var offset: Int64
    package var metadata: String

    package init(topic: String, offset: Int64, metadata: String) {
        self.topic = topic
        self.offset = offset
        self.metadata = metadata
    }

    /// Returns true if the offset refers to a deleted topic, whose successor with the same name has the ID `currentID`.
    /// Returns false if either ID is unknown.
    package func refersToDeletedTopic(currentID: String?) -> Bool {
        guard let currentID, let id = CommitMetadata(encoded: metadata)?.topicID else {
            return false
        }
        return id != currentID
    }
}

package import Model
package import TextFormats

/// The sizes, the upload lag and the errors of a tiered partition, as its leader reports them. Sizes are in bytes.
package struct TieredPartitionStatus: Hashable, Sendable {
    package enum Operation: String, CaseIterable, Sendable {
        case upload, read, delete
        /// The check of an elected leader's log against the remote segments.
        case lead
        /// The restoration of lost producer snapshots from a remote segment.
        case restore
        /// A pseudo-operation that fails if the broker has no tiered storage configured. Followers also report this
        /// failure.
        case configure
        /// The restart of a follower's log at the end of a remote segment. Only followers report this failure.
        case follow
        /// A pseudo-operation that fails if a replica has remote records, but its topic does not enable tiered storage.
        case enable
    }

    /// The latest failure of an operation that has not succeeded since.
    package struct Failure: Hashable, Sendable {
        package let operation: Operation
        /// The kind of failure, such as `access-denied`. `docs/json-output.md` lists the values.
        package let cause: String
        package let message: String
        package let age: Duration
    }

    package let partition: TopicPartition
    /// False until the leader has read `__remote_log_metadata`. Until then, the remote size and the upload lag are
    /// unknown.
    package let isMetadataLoaded: Bool
    package let localSize: Int64
    package let remoteSize: Int64
    package let remoteSegments: Int64
    /// The size and the number of the sealed segments that are not uploaded yet.
    package let uploadLagBytes: Int64
    package let uploadLagSegments: Int64
    /// The time for which the upload in progress has made no progress, or nil if no upload is in progress.
    package let uploadStall: Duration?
    package let failures: [Failure]

    /// Parses one element of a broker's response. Returns nil if the element names no partition.
    package init?(_ json: JSONValue) {
        guard let topic = json["topic"]?.string,
            let index = json["partition"]?.number?.int64.flatMap({ Int32(exactly: $0) })
        else { return nil }
        func number(_ name: String) -> Int64 { json[name]?.number?.int64 ?? 0 }
        partition = TopicPartition(Identifier(topic), index)
        isMetadataLoaded = json["isMetadataLoaded"]?.bool ?? false
        (localSize, remoteSize) = (number("localSize"), number("remoteSize"))
        remoteSegments = number("remoteSegments")
        (uploadLagBytes, uploadLagSegments) = (
            number("uploadLagBytes"), number("uploadLagSegments")
        )
        uploadStall = json.duration("uploadStallMs")
        failures = (json["errors"]?.array ?? []).compactMap { error in
            Operation(rawValue: error["operation"]?.string ?? "").map {
                Failure(
                    operation: $0, cause: error["cause"]?.string ?? "",
                    message: error["message"]?.string ?? "",
                    age: error.duration("ageMs") ?? .zero)
            }
        }
    }

    /// True if the leader is loading the metadata of the remote segments, and no attempt has failed yet.
    package var isLoading: Bool { !isMetadataLoaded && failures.isEmpty }

    /// False if a follower, or a broker without tiered storage, has reported only a failure.
    package var describesRemoteLog: Bool {
        !failures.contains { [.configure, .follow, .enable].contains($0.operation) }
    }

    /// True if the partition has remote records, but its topic does not enable tiered storage.
    package var lacksTopicConfig: Bool { failures.contains { $0.operation == .enable } }

    /// The sizes and the upload lag as part of a sentence.
    package var summary: String {
        guard isMetadataLoaded else { return "\(localSize) bytes local, remote size unknown" }
        return "\(localSize) bytes local, \(remoteSize) bytes remote, "
            + "\(uploadLagBytes) bytes waiting for upload"
    }
}

extension TieredPartitionStatus: JSONConvertible {
    /// The status as the JSON that a broker sends, and that `init` parses.
    var wireValue: JSONValue {
        jsonValue.merging([
            "topic": partition.topic, "partition": partition.partition,
            "isMetadataLoaded": isMetadataLoaded, "uploadStallMs": uploadStall?.inMilliseconds,
        ])
    }

    package var jsonValue: JSONValue {
        func ifKnown(_ value: Int64) -> Int64? { isMetadataLoaded ? value : nil }
        let errors = failures.map { failure -> JSONValue in
            [
                "operation": failure.operation.rawValue, "cause": failure.cause,
                "message": failure.message, "ageMs": failure.age.inMilliseconds,
            ]
        }
        return [
            "localSize": localSize, "remoteSize": ifKnown(remoteSize),
            "remoteSegments": ifKnown(remoteSegments), "uploadLagBytes": ifKnown(uploadLagBytes),
            "uploadLagSegments": ifKnown(uploadLagSegments), "errors": errors,
        ]
    }
}

package import Bytes
package import Wire

/// Limits on the entries of one request. An entry is an array element or a tagged field, at any depth.
///
/// Decoding, authorizing and handling an entry takes a few microseconds and a few hundred bytes. These limits
/// therefore bound the memory of a request and the time for which it holds an event loop. The broker closes the
/// connection of a request that exceeds them, as it does for one that exceeds `socket.request.max.bytes`.
package enum RequestEntryLimits {
    /// The default maximum number of entries (array elements and tagged fields) in one request.
    static let defaultMax = 250_000
    /// The maximum number of request entries for APIs that call a coordinator or validate a configuration for each
    /// entry.
    static let costlyMax = 100_000
    /// The maximum number of request entries for APIs that compare each entry with many others. This is the lowest
    /// entry limit.
    package static let comparedMax = 1_000
    /// The maximum value of a request's entry count multiplied by the length of its longest string. This limit exists
    /// because handlers copy or hash a topic name or group ID once for each partition listed under it.
    static let flattenedBytesMax = 64 << 20
    /// The maximum number of times that one describe request may list the same resource. Further duplicates are
    /// ignored.
    package static let repeatsMax = 4
    /// The estimated memory of one entry while its request is in flight.
    package static let memoryPerEntry = 256
    /// A request with at most this many entries is charged to the `RequestBudget` only for its frame size, and not for
    /// its decoded entries.
    package static let unchargedMax = 64

    private static let limits: [ApiKey: Int] = [
        .describeGroups: costlyMax, .consumerGroupDescribe: costlyMax,
        .shareGroupDescribe: costlyMax, .streamsGroupDescribe: costlyMax, .deleteGroups: costlyMax,
        .describeTransactions: costlyMax, .createTopics: costlyMax, .alterConfigs: costlyMax,
        .incrementalAlterConfigs: costlyMax, .createAcls: costlyMax, .deleteAcls: costlyMax,
        .describeShareGroupOffsets: costlyMax,
        .joinGroup: comparedMax, .updateFeatures: comparedMax,
        .describeDelegationToken: comparedMax, .brokerRegistration: comparedMax * 10,
        // A broker reports all its partitions at once, with several entries for each.
        .alterPartition: ByteReader.elementBudgetDefault,
        .assignReplicasToDirs: ByteReader.elementBudgetDefault,
        .commitMirrorChange: ByteReader.elementBudgetDefault,
    ]

    /// The APIs whose long strings are values, such as certificates or offset metadata, rather than names that a
    /// handler copies for each entry.
    private static let withLongValues: Set<ApiKey> = [
        .alterConfigs, .incrementalAlterConfigs, .createTopics, .offsetCommit, .txnOffsetCommit,
        .alterClusterMirror, .commitMirrorChange,
    ]

    /// The number of entries that a request of `api` may have.
    static func limit(of api: ApiKey) -> Int { limits[api] ?? defaultMax }

    /// Decodes a request body and returns it with its number of entries.
    ///
    /// - Parameter memoryMax: The memory that the decoded entries may take. A small value lowers the limits.
    /// - Throws: `tooManyElements` if the request exceeds a limit on entries, or another error if it is malformed
    ///   or its strings exceed a `UnicodeNormalizationBudget`.
    package static func decode<Request: RequestMessage>(
        _ body: SharedBytes, version: Int16, memoryMax: Int = .max
    ) throws(DecodeError) -> (request: Request, entries: Int) {
        let limit = min(limit(of: Request.apiKey), memoryMax / memoryPerEntry)
        var reader = ByteReader(body, elementBudget: limit)
        reader.normalizationBudget = UnicodeNormalizationBudget()
        let request = try Request(from: &reader, version: version)
        let entries = limit - reader.elementBudget
        guard
            entries * reader.longestString <= min(flattenedBytesMax, memoryMax)
                || withLongValues.contains(Request.apiKey)
        else { throw .tooManyElements }
        return (request, entries)
    }
}

internal import Bytes
internal import Wire

/// The limits on the cost of a request, as the metric `martlet_request_limit_reached_total` labels them.
enum RequestLimit: String, CaseIterable, Sendable {
    /// The request had too many entries. See `RequestEntryLimits`.
    case entries = "request_entries"
    /// The request repeated an entry more than `RequestEntryLimits.repeatsMax` times.
    case repeats = "repeated_entries"
    /// The response exceeded `ResponseBudget.responseMax`.
    case responseSize = "response_size"
    /// The response had to wait for response memory.
    case responseWait = "response_wait"
    /// The response could not get response memory.
    case responseMemory = "response_memory"
    /// The client did not read its responses while response memory was exhausted.
    case slowReader = "slow_reader"
    /// A fetch sent small record runs from their files instead of copying them.
    case fetchCopy = "fetch_copy"
    /// A fetch session exceeded a limit of `FetchSessionLimits`.
    case fetchSession = "fetch_session"
    /// Work moved to a later turn of the event loop because of `TimeSliceScheduler.sliceMax`.
    case turnTime = "turn_time"
    /// Appends moved to a later turn of the event loop because of `AppendWorkBudget.workMax`.
    case appendWork = "append_work"
}

/// Limits on the entries of one request. An entry is an array element or a tagged field, at any depth.
///
/// Decoding, authorizing and handling an entry takes a few microseconds and a few hundred bytes. These limits
/// therefore bound the memory of a request and the time for which it holds an event loop. The broker closes the
/// connection of a request that exceeds them, as it does for one that exceeds `socket.request.max.bytes`.
enum RequestEntryLimits {
    /// The limit for most APIs.
    static let defaultMax = 250_000
    /// The limit for APIs that visit a coordinator or validate a configuration for each entry.
    static let costlyMax = 100_000
    /// The limit for APIs that compare each entry with many others. No limit is lower.
    static let comparedMax = 1_000
    /// The limit on the number of entries multiplied by the length of the longest string. Handlers copy or hash
    /// an enclosing name, such as a topic or a group id, once for each partition below it.
    static let flattenedBytesMax = 64 << 20
    /// How often a describe request is served for the same resource. Further repetitions are ignored.
    static let repeatsMax = 4
    /// The estimated memory of one entry while its request is in flight.
    static let memoryPerEntry = 256
    /// Requests with at most this many entries are charged to the `RequestBudget` by their frame alone.
    static let unchargedMax = 64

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
    ]

    /// APIs whose long strings are values, such as certificates or offset metadata, rather than enclosing names.
    private static let withLongValues: Set<ApiKey> = [
        .alterConfigs, .incrementalAlterConfigs, .createTopics, .offsetCommit, .txnOffsetCommit,
    ]

    /// The number of entries that a request of `api` may have.
    static func limit(of api: ApiKey) -> Int { limits[api] ?? defaultMax }

    /// Decodes a request body and returns it with its number of entries.
    ///
    /// - Throws: `tooManyElements` if the request exceeds a limit on entries, or another error if it is malformed
    ///   or its strings exceed a `NormalizationBudget`.
    static func decode<Request: RequestMessage>(
        _ body: SharedBytes, version: Int16
    ) throws(DecodeError) -> (request: Request, entries: Int) {
        let limit = limit(of: Request.apiKey)
        var reader = ByteReader(body, elementBudget: limit)
        reader.normalizationBudget = NormalizationBudget()
        let request = try Request(from: &reader, version: version)
        let entries = limit - reader.elementBudget
        guard
            entries * reader.longestString <= flattenedBytesMax
                || withLongValues.contains(Request.apiKey)
        else { throw .tooManyElements }
        return (request, entries)
    }
}

extension RequestScope {
    /// Charges the memory of `count` entries to the connection and to the node until the request completes.
    func charge(entries count: Int) {
        // The connection subtracts the exchange's charge with the response, so both are raised or neither is.
        guard count > RequestEntryLimits.unchargedMax, let connection else { return }
        connection.inFlightBytes += context.raiseEntryBytes(
            to: count * RequestEntryLimits.memoryPerEntry)
    }

    /// Returns `entries` without those that repeat a key more than `RequestEntryLimits.repeatsMax` times.
    ///
    /// Describe APIs use this where one entry can produce a large result. Their responses then stay proportional to
    /// the state of the broker. An entry whose key is nil is always kept.
    func limitingRepeats<Entry, Key: Hashable>(
        _ entries: [Entry], by key: (Entry) -> Key?
    ) -> [Entry] {
        guard entries.count > RequestEntryLimits.repeatsMax else { return entries }
        var counts: [Key: Int] = [:]
        let limited = entries.filter { entry in
            guard let key = key(entry) else { return true }
            let count = counts[key, default: 0] + 1
            counts[key] = count
            return count <= RequestEntryLimits.repeatsMax
        }
        if limited.count < entries.count { shard.metrics.network.limitReached(.repeats) }
        return limited
    }

    /// Returns `names` without those that occur more than `RequestEntryLimits.repeatsMax` times.
    func limitingRepeats<Name: Hashable>(_ names: [Name]) -> [Name] {
        limitingRepeats(names) { Optional($0) }
    }
}

package import Model
package import TextFormats

extension NodeHealthData {
    /// Parses a node's response. Returns nil if any part is malformed, because a partial result could hide a fault.
    package init?(_ json: JSONValue) {
        guard let id = json.integer("id").flatMap({ Int32(exactly: $0) }),
            let now = json.timestamp("time"), let summary = json["setAside"]?.string,
            let directories = json.elements("directories", DirectoryHealthData.init(_:)),
            let certificates = json.elements("certificates", Certificate.init(_:)),
            let failing = json.elements("failingRequests", FailingRequests.init(_:)),
            let services = json.elements("failingServices", FailingService.init(_:)),
            let sustained = json["sustainedFailures"] == nil
                ? [] : json.elements("sustainedFailures", SustainedFailure.init(_:)),
            let hanging = json.elements("hangingTransactions", HangingTransaction.init(_:)),
            let slow = json.elements("slowReplicas", SlowReplica.init(_:)),
            let tiered = json.elements("tieredPartitions", TieredPartitionStatus.init(_:)),
            let peers = json["unreachablePeers"] == nil
                ? [] : json.elements("unreachablePeers", UnreachablePeer.init(_:)),
            let outdated = json["outdatedReplicas"] == nil
                ? [] : json.elements("outdatedReplicas", OutdatedReplica.init(_:)),
            let mirrors = json["mirrors"] == nil
                ? [] : json.elements("mirrors", MirrorHealthData.init(_:))
        else { return nil }
        self.init(id: BrokerID(id), now: now)
        (self.directories, self.certificates) = (directories, certificates)
        (failingRequests, slowReplicas, tieredPartitions) = (failing, slow, tiered)
        (failingServices, hangingTransactions, self.mirrors) = (services, hanging, mirrors)
        fencedTopics = json.elements("fencedTopics", \.string)?.map { Identifier($0) } ?? []
        isBroker = json["isBroker"]?.bool ?? true
        isController = json["isController"]?.bool ?? false
        (stall, unreachablePeers) = (json["stall"]?.string, peers)
        uptime = json.duration("uptimeMs") ?? uptime
        for name in BrokerHealthData.replicaSettingNames {
            replicaSettings[name] = json["replicaSettings"]?.integer(name).map { Int(clamping: $0) }
        }
        advertisedAddressFailure = json["advertisedAddressFailure"]?.string
        logBytes = json.integer("logBytes") ?? 0
        (outdatedReplicas, sustainedFailures) = (outdated, sustained)
        scrapeAge = json.duration("scrapeAgeMs")
        setAside = SetAsideSummary.all(in: summary)
        // A malformed list counts as empty, so that every link counts as unverified.
        linkProbes = json["linkProbes"]?.array.map { _ in
            json.elements("linkProbes", LinkProbe.init(_:)) ?? []
        }
        topicCount = json.integer("topicCount").map { Int(clamping: max(0, $0)) }
        shutDownBrokers = (json["shutDownBrokers"]?.array ?? []).compactMap {
            $0.number?.int64.flatMap { Int32(exactly: $0) }.map { BrokerID($0) }
        }
    }

    /// The JSON form in which a node sends its health data.
    package var json: JSONValue {
        let settings = replicaSettings.sorted { $0.key < $1.key }.map { ($0, $1.jsonValue) }
        return [
            "id": id.rawValue, "time": now.rawValue, "isBroker": isBroker, "logBytes": logBytes,
            "isController": isController, "uptimeMs": uptime.inMilliseconds, "stall": stall,
            "unreachablePeers": unreachablePeers.map(\.json),
            "replicaSettings": JSONValue(entries: settings),
            "directories": directories.map(\.json), "certificates": certificates.map(\.json),
            "scrapeAgeMs": scrapeAge?.inMilliseconds,
            "advertisedAddressFailure": advertisedAddressFailure,
            "failingRequests": failingRequests.map(\.json),
            "failingServices": failingServices.map(\.json),
            "sustainedFailures": sustainedFailures.map(\.json),
            "hangingTransactions": hangingTransactions.map(\.json),
            "slowReplicas": slowReplicas.map(\.json),
            "outdatedReplicas": outdatedReplicas.map(\.json),
            "setAside": setAside.map(\.line).joined(separator: "\n"),
            "tieredPartitions": tieredPartitions.map(\.wireValue), "mirrors": mirrors.map(\.json),
            "fencedTopics": fencedTopics, "topicCount": topicCount,
            "linkProbes": linkProbes.map { JSONValue.array($0.map(\.json)) },
            "shutDownBrokers": shutDownBrokers.map(\.rawValue),
        ]
    }
}

extension NodeResponse {
    /// Parses the health data that node `id` has returned. The result is `failed` if the data is malformed or belongs
    /// to another node.
    package init(healthData json: JSONValue, of id: BrokerID) {
        guard let node = NodeHealthData(json), node.id == id else {
            self = .failed(reason: "the response does not contain valid health data")
            return
        }
        self = .observed(node)
    }

    /// Parses the health data responses of the dedicated controllers. A broker has requested these responses and
    /// relayed them as JSON.
    package static func relayed(in json: JSONValue) -> [BrokerID: NodeResponse] {
        var responses: [BrokerID: NodeResponse] = [:]
        for element in json.array ?? [] {
            guard let number = element.integer("id").flatMap({ Int32(exactly: $0) }) else {
                continue
            }
            let id = BrokerID(number)
            if let reason = element["error"]?.string {
                responses[id] = .failed(reason: reason)
            } else if element["isUnsupported"]?.bool == true {
                responses[id] = .unsupported
            } else {
                responses[id] = NodeResponse(healthData: element, of: id)
            }
        }
        return responses
    }

    /// Returns the JSON form in which a broker relays the health data, or the error, of controller `id`.
    package func json(of id: BrokerID) -> JSONValue {
        switch self {
        case .observed(let node): node.json
        case .failed(let reason): ["id": id.rawValue, "error": reason]
        case .unsupported: ["id": id.rawValue, "isUnsupported": true]
        }
    }
}

extension DirectoryHealthData {
    fileprivate init?(_ json: JSONValue) {
        guard let path = json["path"]?.string,
            let state = State(rawValue: json["state"]?.string ?? "")
        else { return nil }
        self.init(
            path: path, state: state, bytes: json["bytes"].flatMap { Capacity($0) },
            inodes: json["inodes"].flatMap { Capacity($0) })
        isMetadataOnly = json["isMetadataOnly"]?.bool ?? false
    }

    fileprivate var json: JSONValue {
        [
            "path": path, "state": state.rawValue, "bytes": bytes?.json, "inodes": inodes?.json,
            "isMetadataOnly": isMetadataOnly,
        ]
    }
}

extension Capacity {
    fileprivate init?(_ json: JSONValue) {
        guard let total = json.integer("total"), let free = json.integer("free") else { return nil }
        self.init(total: total, free: free, timeLeft: json.duration("msLeft"))
    }

    fileprivate var json: JSONValue {
        ["total": total, "free": free, "msLeft": timeLeft?.inMilliseconds]
    }
}

extension NodeHealthData.Certificate {
    fileprivate init?(_ json: JSONValue) {
        guard let listener = json["listener"]?.string, let expiry = json.timestamp("expiresAt")
        else { return nil }
        self.init(
            listener: listener, expiresAt: expiry, validFrom: json.timestamp("validFrom"),
            lifetime: json.duration("lifetimeMs"))
    }

    fileprivate var json: JSONValue {
        [
            "listener": listener, "expiresAt": expiresAt.rawValue, "validFrom": validFrom?.rawValue,
            "lifetimeMs": lifetime?.inMilliseconds,
        ]
    }
}

extension UnreachablePeer {
    fileprivate init?(_ json: JSONValue) {
        guard let id = json.integer("id").flatMap({ Int32(exactly: $0) }),
            let listener = Listener(rawValue: json["listener"]?.string ?? ""),
            let address = json["address"]?.string, let cause = json["cause"]?.string
        else { return nil }
        self.init(id: BrokerID(id), listener: listener, address: address, cause: cause)
    }

    fileprivate var json: JSONValue {
        ["id": id.rawValue, "listener": listener.rawValue, "address": address, "cause": cause]
    }
}

extension LinkProbe {
    fileprivate init?(_ json: JSONValue) {
        guard let id = json.integer("id").flatMap({ Int32(exactly: $0) }),
            let listener = UnreachablePeer.Listener(rawValue: json["listener"]?.string ?? ""),
            let address = json["address"]?.string, let isConnected = json["isConnected"]?.bool
        else { return nil }
        let failure = json["cause"]?.string.map { Outcome.failed(cause: $0) }
        self.init(
            target: Target(id: BrokerID(id), listener: listener, address: address),
            outcome: isConnected ? .connected : failure ?? .unfinished)
    }

    fileprivate var json: JSONValue {
        let cause: String? = if case .failed(let cause) = outcome { cause } else { nil }
        return [
            "id": target.id.rawValue, "listener": target.listener.rawValue,
            "address": target.address, "isConnected": outcome == .connected, "cause": cause,
        ]
    }
}

extension NodeHealthData.SlowReplica {
    fileprivate init?(_ json: JSONValue) {
        guard let id = json.integer("broker").flatMap({ Int32(exactly: $0) }),
            let latency = json.duration("latencyMs"), let reference = json.duration("referenceMs")
        else { return nil }
        self.init(
            broker: BrokerID(id), path: json["path"]?.string, latency: latency, reference: reference
        )
    }

    fileprivate var json: JSONValue {
        [
            "broker": broker.rawValue, "path": path, "latencyMs": latency.inMilliseconds,
            "referenceMs": reference.inMilliseconds,
        ]
    }
}

extension FailingRequests {
    fileprivate init?(_ json: JSONValue) {
        guard let partition = TopicPartition(parsing: json["partition"]?.string ?? ""),
            let operation = Operation(rawValue: json["operation"]?.string ?? ""),
            let duration = json.duration("durationMs"), let cause = json["cause"]?.string
        else { return nil }
        self.init(partition: partition, operation: operation, duration: duration, cause: cause)
    }

    fileprivate var json: JSONValue {
        [
            "partition": partition.description, "operation": operation.rawValue,
            "durationMs": duration.inMilliseconds, "cause": cause,
        ]
    }
}

extension FailingService {
    fileprivate init?(_ json: JSONValue) {
        guard let kind = Kind(rawValue: json["kind"]?.string ?? ""),
            let duration = json.duration("durationMs"), let cause = json["cause"]?.string
        else { return nil }
        self.init(kind: kind, duration: duration, cause: cause)
    }

    fileprivate var json: JSONValue {
        ["kind": kind.rawValue, "durationMs": duration.inMilliseconds, "cause": cause]
    }
}

extension SustainedFailure {
    fileprivate init?(_ json: JSONValue) {
        guard let scope = Failure.Scope(rawValue: json["scope"]?.string ?? ""),
            let name = json["name"]?.string, let duration = json.duration("durationMs"),
            let cause = json["cause"]?.string, let isOutage = json["isOutage"]?.bool
        else { return nil }
        self.init(
            scope: scope, name: name, duration: duration, cause: cause,
            remedy: json["remedy"]?.string, isOutage: isOutage)
    }

    fileprivate var json: JSONValue {
        [
            "scope": scope.rawValue, "name": name, "durationMs": duration.inMilliseconds,
            "cause": cause, "remedy": remedy, "isOutage": isOutage,
        ]
    }
}

extension HangingTransaction {
    fileprivate init?(_ json: JSONValue) {
        guard let partition = TopicPartition(parsing: json["partition"]?.string ?? ""),
            let offset = json.integer("startOffset"), let duration = json.duration("durationMs")
        else { return nil }
        self.init(partition: partition, startOffset: Offset(offset), duration: duration)
    }

    fileprivate var json: JSONValue {
        [
            "partition": partition.description, "startOffset": startOffset.rawValue,
            "durationMs": duration.inMilliseconds,
        ]
    }
}

extension JSONValue {
    /// The largest time in milliseconds that the parser accepts from a node, about 35,000 years. Sums of such times
    /// cannot overflow.
    private static let millisecondsMax: Int64 = 1 << 50

    func integer(_ name: String) -> Int64? { self[name]?.number?.int64 }

    private func milliseconds(_ name: String) -> Int64? {
        integer(name).map { min(max($0, 0), Self.millisecondsMax) }
    }

    fileprivate func timestamp(_ name: String) -> Timestamp? {
        milliseconds(name).map { Timestamp($0) }
    }

    func duration(_ name: String) -> Duration? { milliseconds(name).map { .milliseconds($0) } }

    /// Parses the elements of an array. Returns nil if the array is missing or an element is malformed.
    func elements<Element>(_ name: String, _ parse: (JSONValue) -> Element?)
        -> [Element]?
    {
        guard let all = self[name]?.array else { return nil }
        let parsed = all.compactMap(parse)
        return parsed.count == all.count ? parsed : nil
    }
}

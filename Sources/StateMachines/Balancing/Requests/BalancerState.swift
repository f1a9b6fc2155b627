internal import Model
public import TextFormats

/// The progress of the balancer, which the active controller stores as JSON in the config `balancer.state`.
///
/// The controller writes the state in the same batch as the reassignments and throttles that the state describes. The
/// next controller can therefore identify the reassignments that it may cancel and the throttles that it must remove.
public struct BalancerState: Equatable, Sendable {
    public enum Phase: String, Sendable {
        /// All goals are met.
        case idle
        case moving
        /// Work remains, and will continue when a broker, a replica or another reassignment is ready.
        case waiting
        /// Work remains that needs an operator's action.
        case blocked
    }

    public static let key = "balancer.state"

    /// The maximum encoded size of `moves`. A config value has at most 32,767 bytes.
    public static let encodedMovesMax = 30_000
    /// The maximum encoded size of `detail` and of `completedRebalance`.
    private static let encodedTextMax = 1_000
    /// The limit on a move's size in bytes when the config is parsed. The limit keeps sums of sizes from overflowing.
    private static let moveBytesMax: Int64 = 1 << 48

    public var phase = Phase.idle
    /// The reason why the balancer is waiting or blocked.
    public var detail: String?
    /// True if `balancer.enable` is set on the active controller.
    public var isSelfBalancing = false
    /// The number of partitions that remain to be moved, including `moves`.
    public var pendingMoves = 0
    /// The number of bytes that the pending moves copy. A move in progress counts with its full size.
    public var pendingBytes: Int64 = 0
    /// False if an online broker did not report its partition sizes for the last plan.
    public var hasSizes = true
    /// The cluster-wide replication rate that the balancer has set, in bytes per second.
    public var throttle: Int64?
    /// The ID of the last rebalance request that was completed.
    public var completedRebalance: String?
    /// The reassignments that the balancer has started. An entry stays until the balancer has removed its throttles.
    public var moves: [PartitionMove] = []

    public init() {}

    /// Parses the config's value, or returns nil if the value is not a JSON object. Malformed and oversized members get
    /// their defaults, so that the result always fits in a config value again. Such members can occur because an Apache
    /// Kafka controller stores the config without validation.
    public init?(json text: String) {
        let json: JSONValue
        do { json = try JSONValue(parsing: text) } catch { return nil }
        guard json.members != nil else { return nil }
        phase = json["phase"]?.string.flatMap(Phase.init) ?? .idle
        detail = Self.text(json["detail"])
        isSelfBalancing = json["selfBalancing"]?.bool ?? false
        pendingMoves = Int(Int32(clamping: max(0, json["pendingMoves"]?.number?.int64 ?? 0)))
        pendingBytes = max(0, json["pendingBytes"]?.number?.int64 ?? 0)
        hasSizes = json["hasSizes"]?.bool ?? true
        throttle = json["throttle"]?.number?.int64
        completedRebalance = Self.text(json["completedRebalance"])
        moves = (json["moves"]?.array ?? []).compactMap(Self.move)
        if moves.reduce(0, { $0 + Self.encodedSize(of: $1) }) > Self.encodedMovesMax { moves = [] }
    }

    private static func text(_ json: JSONValue?) -> String? {
        json.flatMap { $0.text().utf8.count <= encodedTextMax ? $0.string : nil }
    }

    private static func move(_ json: JSONValue) -> PartitionMove? {
        func int32(_ value: JSONValue?) -> Int32? {
            value?.number?.int64.flatMap { Int32(exactly: $0) }
        }
        func brokers(_ name: String) -> [BrokerID] {
            (json[name]?.array ?? []).compactMap(int32).map { BrokerID($0) }
        }
        guard let topic = json["topicId"]?.string.flatMap({ UUID($0) }),
            let partition = int32(json["partition"]),
            let reason = json["reason"]?.string.flatMap(PartitionMove.Reason.init)
        else { return nil }
        return PartitionMove(
            PartitionKey(TopicID(topic), partition), reason: reason, from: brokers("from"),
            to: brokers("to"), bytes: max(0, min(json["bytes"]?.number?.int64 ?? 0, moveBytesMax)))
    }

    /// The state as JSON.
    public var json: JSONValue {
        Self.object([
            "phase": .string(phase.rawValue), "detail": detail.map { .string($0) } ?? .null,
            "selfBalancing": .bool(isSelfBalancing), "pendingMoves": Self.number(pendingMoves),
            "pendingBytes": Self.number(pendingBytes), "hasSizes": .bool(hasSizes),
            "throttle": throttle.map { Self.number($0) } ?? .null,
            "completedRebalance": completedRebalance.map { .string($0) } ?? .null,
            "moves": .array(moves.map(Self.json(of:))),
        ])
    }

    /// Returns the number of bytes that `move` adds to the config's value.
    public static func encodedSize(of move: PartitionMove) -> Int {
        json(of: move).text().utf8.count + 1
    }

    private static func json(of move: PartitionMove) -> JSONValue {
        object([
            "topicId": .string(move.key.topicID.description),
            "partition": number(move.key.partition),
            "reason": .string(move.reason.rawValue), "bytes": number(move.bytes),
            "from": .array(move.from.map { number($0.rawValue) }),
            "to": .array(move.to.map { number($0.rawValue) }),
        ])
    }

    private static func number(_ value: some BinaryInteger) -> JSONValue {
        .integer(value)
    }

    private static func object(_ members: KeyValuePairs<String, JSONValue>) -> JSONValue {
        .object(members.map { JSONValue.Member(name: $0.key, value: $0.value) })
    }
}

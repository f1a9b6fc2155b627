/// A topology, its input, and the results of Kafka Streams. `Tests/Interop/streams_cases.py` describes the format.
struct DifferentialCase: Codable, Sendable {
    struct Operator: Codable {
        let op: String
        let `in`: [Int]
        let name, topic, group, function, type: String?
        let pattern, nulls, rekey, twice: Bool?
        let before, after, grace, delay, maxRecords, maxBytes: Int?
        let store: Store?
        let windows: Windows?
    }

    struct Store: Codable {
        let name: String?
        let cached, logged, persistent: Bool?
        let history, retention: Int?
    }

    struct Windows: Codable {
        let kind: String
        let size, advance, grace: Int
        let onClose: Bool
    }

    struct Step: Codable {
        let advance: Int?
        let topic, key, value, header: String?
        let time: Int64?
    }

    struct Expected: Codable {
        let buildError, runError, description: String?
        let topics: [String]?
        let copartitionGroups: [[String]]?
        /// The records that each step produced, ordered by topic. If Kafka Streams failed, the later steps are missing.
        let steps: [[String]]?
    }

    let seed: Int
    let cache, inMemory, headers, optimize: Bool
    /// True if closed windows are emitted at most once per second of wall-clock time.
    let throttle: Bool?
    let operators: [Operator]
    let steps: [Step]
    let expected: Expected
}

// The functions of the operators, which match the functions in `Tests/Interop/Programs/StreamsInterpreter.java`.

func checksum(_ text: String?) -> Int { text?.utf8.reduce(0) { $0 + Int($1) } ?? 0 }

func passesFilter(_ key: String?, _ value: String?) -> Bool {
    (checksum(key) + checksum(value)) % 3 != 0
}

func newKey(_ value: String?) -> String? {
    let number = checksum(value) % 7
    return number == 6 ? nil : ["a", "b", "c"][number % 3]
}

func concat(_ a: String?, _ sign: String, _ b: String?) -> String {
    let text = (a ?? "~") + sign + (b ?? "~")
    return text.utf8.count > 20 ? "#\(checksum(text))" : text
}

func newValue(_ value: String?) -> String? {
    checksum(value) % 11 == 3 ? nil : concat(value, "m", "")
}

func joinValues(_ a: String?, _ b: String?) -> String? {
    (checksum(a) + checksum(b)) % 17 == 0 ? nil : concat(a, "&", b)
}

func addToAggregate(_ value: String, to sum: String) -> String? {
    checksum(value) % 13 == 0 ? nil : concat(sum, "+", value)
}

func flatMappedValues(_ value: String?) -> [String] {
    Array(repeating: concat(value, "f", ""), count: checksum(value) % 3)
}

internal import ConnectAPI

/// Kafka's rule for topic names. The worker checks it wherever a name comes from a setting, a request or a record.
enum TopicName {
    static let lengthMax = 249
    static let rule = "A topic name has 1 to \(lengthMax) ASCII letters, digits, '.', '_' and '-'."

    static func isValid(_ name: String) -> Bool {
        (1...lengthMax).contains(name.utf8.count) && name != "." && name != ".."
            && name.utf8.allSatisfy {
                switch Unicode.Scalar($0) {
                case "a"..."z", "A"..."Z", "0"..."9", ".", "_", "-": true
                default: false
                }
            }
    }

    static func error(for name: String) -> ConnectError {
        let shown = name.utf8.count > lengthMax ? "of \(name.utf8.count) bytes" : "'\(name)'"
        return ConnectError(.data, "The topic name \(shown) is invalid. \(rule)")
    }
}

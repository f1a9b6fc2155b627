internal import Model

/// The path and line number of a line in a file that declares cluster resources, such as topics.
struct FileLocation: Hashable, Sendable, CustomStringConvertible {
    let path: String
    let line: Int

    var description: String { "\(path):\(line)" }
}

/// The errors and warnings about the resource files and the planned changes. Any error prevents all changes to the
/// cluster.
struct FileDiagnostics: Equatable, Sendable {
    private struct Warning: Equatable, Sendable {
        let location: FileLocation?
        let message: String
        var count = 1
    }

    /// The number of errors that are printed. Further errors are only counted.
    static let errorsMax = 50

    private var errors: [String] = []
    private(set) var errorCount = 0
    private var warnings: [Warning] = []
    private var warningIndexes: [String: Int] = [:]

    mutating func error(_ message: String, at location: FileLocation?) {
        errorCount += 1
        guard errors.count < Self.errorsMax else { return }
        errors.append("\(location.map { "\($0): " } ?? "")error: \(message)")
    }

    /// Adds a warning. Warnings with the same message are printed once, with the first location and the number of
    /// occurrences.
    mutating func warn(_ message: String, at location: FileLocation?) {
        if let index = warningIndexes[message] { return warnings[index].count += 1 }
        warningIndexes[message] = warnings.count
        warnings.append(Warning(location: location, message: message))
    }

    var warningLines: [String] {
        warnings.map { warning in
            "\(warning.location.map { "\($0): " } ?? "")warning: \(warning.message)"
                + (warning.count > 1 ? " (\(warning.count) times)" : "")
        }
    }

    var errorLines: [String] {
        errors + (errorCount > errors.count ? ["\(errorCount - errors.count) more errors."] : [])
    }
}

/// A value that was read from a YAML file of resource declarations, together with its location in that file.
struct Declared<Value: Equatable & Sendable>: Equatable, Sendable {
    let value: Value
    let location: FileLocation
}

/// A `KafkaTopic` resource. If the resource omits the partition count or the replication factor, a new topic gets the
/// broker's default, and an existing topic keeps its value.
struct DeclaredTopic: Equatable, Sendable {
    let name: Identifier
    let location: FileLocation
    var partitions: Declared<Int>?
    var replicas: Declared<Int>?
    var configs: [String: Declared<String>] = [:]

    /// Returns the line of the resource file that a broker's error message is about. If the message mentions a config,
    /// the result is that config's line. Otherwise, the result is the line of the topic's resource.
    func location(ofError message: String) -> FileLocation {
        let named = configs.keys.filter { message.contains($0) }
        return named.max { ($0.count, $0) < ($1.count, $1) }.flatMap { configs[$0]?.location }
            ?? location
    }
}

/// A password. Its description hides the text, so that no interpolation can print a password.
struct DeclaredPassword: Equatable, Sendable, CustomStringConvertible {
    let text: String

    var description: String { "[hidden]" }
}

/// A reference to a password in a Kubernetes Secret. The reference consists of the Secret's name and the key under
/// which the Secret stores the password.
struct SecretReference: Hashable, Sendable {
    let name: String
    let key: String

    /// The environment variable that can provide the password.
    var variable: String {
        "MARTLET_SECRET_"
            + String("\(name)_\(key)".uppercased().map { $0.isLetter || $0.isNumber ? $0 : "_" })
    }
}

/// A `KafkaUser` resource.
struct DeclaredUser: Equatable, Sendable {
    /// The SCRAM-SHA-512 login of a user.
    struct Login: Equatable, Sendable {
        let secret: Declared<SecretReference>
        /// True if the tool must report an error when it cannot find the user's password. This is the case if the
        /// `KafkaUser` resource explicitly names the Kubernetes Secret that holds the password.
        let isPasswordRequired: Bool
        var password: DeclaredPassword?
    }

    /// The principal's name, which starts with `CN=` for a user with a certificate.
    let name: Identifier
    /// The name of the user's counterpart: the principal that the same resource would have with the other kind of
    /// authentication. `billing` and `CN=billing` are counterparts. As in Strimzi, the resource manages both.
    let counterpart: Identifier
    let location: FileLocation
    var hasAuthentication = false
    var login: Login?
    var acls: [AclBinding] = []
    /// The user's quotas, keyed by Kafka's quota names, such as `producer_byte_rate`.
    var quotas: [String: Double] = [:]

    /// The ACLs whose host is a CIDR range (KIP-1276).
    var cidrAcls: [AclBinding] { acls.filter { $0.host.text.contains("/") } }
}

/// All topics and users that the resource files declare.
struct Declarations: Equatable, Sendable {
    var topics: [DeclaredTopic] = []
    var users: [DeclaredUser] = []
    /// The topics and users that a Strimzi annotation marks as unmanaged. The tool neither changes nor deletes them.
    var unmanagedTopics: Set<Identifier> = []
    var unmanagedUsers: Set<Identifier> = []
    /// The values of the label `strimzi.io/cluster` that occur in the resources. The set is empty if the user has
    /// selected a cluster with `--strimzi-cluster`.
    var clusterLabels: Set<String> = []
    /// The cluster IDs that the resources declare in an annotation. The tool reports an error if any of these IDs
    /// differs from the ID of the target cluster.
    var clusterIDs: [Declared<String>] = []
}

/// The names that Strimzi's resources use for Kafka's ACL fields and quotas.
enum StrimziNames {
    static let group = "kafka.strimzi.io"
    static let clusterIDAnnotation = "martlet/cluster-id"
    static let clusterLabel = "strimzi.io/cluster"
    static let operations: [String: AclOperation] = [
        "All": .all, "Read": .read, "Write": .write, "Create": .create, "Delete": .delete,
        "Alter": .alter, "Describe": .describe, "ClusterAction": .clusterAction,
        "DescribeConfigs": .describeConfigs, "AlterConfigs": .alterConfigs,
        "IdempotentWrite": .idempotentWrite,
    ]
    static let resourceTypes: [String: AclResourceType] = [
        "topic": .topic, "group": .group, "cluster": .cluster, "transactionalId": .transactionalID,
    ]
    static let patternTypes: [String: PatternType] = ["literal": .literal, "prefix": .prefixed]
    static let permissions: [String: AclPermissionType] = ["allow": .allow, "deny": .deny]
    static let quotas: KeyValuePairs<String, String> = [
        "producerByteRate": "producer_byte_rate", "consumerByteRate": "consumer_byte_rate",
        "requestPercentage": "request_percentage",
        "controllerMutationRate": "controller_mutation_rate",
    ]
    /// The prefix of the principals that a `KafkaUser` can declare.
    static let principalPrefix = "User:"
    /// The prefix of the name of a user with a certificate.
    static let certificatePrefix: Identifier = "CN="

    static func principal(of user: Identifier) -> Identifier {
        Identifier(principalPrefix + user.text)
    }

    /// Returns Strimzi's name for `value`, or "unknown" if Strimzi has no name for it.
    static func name<Value: Equatable>(of value: Value, in names: [String: Value]) -> String {
        names.first { $0.value == value }?.key ?? "unknown"
    }

    /// Returns true if a `KafkaUser` can declare the ACL.
    static func canDeclare(_ acl: AclBinding) -> Bool {
        acl.principal.text.hasPrefix(principalPrefix) && acl.principal.text != principalPrefix
            && resourceTypes.values.contains(acl.kind) && operations.values.contains(acl.operation)
            && (acl.kind != .cluster
                || acl.name == AclResourceType.clusterName && acl.pattern == .literal)
    }

    /// Formats a quota value. An integer is formatted without a decimal point.
    static func text(ofQuota value: Double) -> String {
        Int64(exactly: value).map { String($0) } ?? String(value)
    }
}

public import ObjectAccess

/// The policy that determines which segments are compressed with Zstandard.
public enum CompressionPolicy: Hashable, Sendable {
    case never, always
    /// A segment is compressed unless its first batch is already compressed.
    case unlessCompressed
}

/// The RSA key pairs that protect the data keys of encrypted segments.
public struct EncryptionSettings: Hashable, Sendable {
    /// The two PEM files of a key pair. Each manifest contains the ID of its pair.
    public struct KeyPair: Hashable, Sendable {
        public let id: String
        public let publicKeyPath: String
        public let privateKeyPath: String
    }

    /// The ID of the key pair that protects new segments. `keyPairs` contains a pair with this ID.
    public let activeKeyPairID: String
    public let keyPairs: [KeyPair]
}

/// The location of remote segments, and the format in which new segments are uploaded.
public struct RemoteStorageSettings: Hashable, Sendable {
    /// The class name of Aiven's plug-in, which selects the built-in implementation.
    public static let aivenClassName = "io.aiven.kafka.tieredstorage.RemoteStorageManager"
    static let urlKey = "remote.log.storage.url"

    public var location: ObjectStoreLocation
    /// The prefix of every key, relative to `location`.
    public var keyPrefix = ""
    /// The size in bytes of each chunk, before compression and encryption. The value must be positive.
    public var chunkSize = 4 << 20
    public var compression = CompressionPolicy.never
    public var encryption: EncryptionSettings?
    public var customMetadataFields: Set<CustomMetadataField> = []
    /// One message for each setting that has no effect. The caller logs these messages.
    public var warnings: [String] = []

    /// Creates the default settings, which neither compress nor encrypt.
    public init(location: ObjectStoreLocation) { self.location = location }

    /// Reads `remote.log.storage.url`, the plug-in's class name and the plug-in's settings from a broker's properties.
    ///
    /// - Throws: An error if no store is configured, or if a setting is invalid or requests an unsupported feature.
    public init(properties: [String: String]) throws(RemoteStorageSettingsError) {
        var reader = PluginSettingsReader(properties)
        let classKey = "remote.log.storage.manager.class.name"
        if let name = reader.brokerSetting(classKey), name != Self.aivenClassName {
            throw RemoteStorageSettingsError(
                key: classKey,
                "Java plug-ins cannot be loaded, and the layout of \(name) is not built in. Only the "
                    + "layout of \(Self.aivenClassName) is. For a new store, set \(Self.urlKey) instead."
            )
        }
        try reader.rejectUnsupportedFeatures()
        self.init(location: try reader.location())
        keyPrefix = try reader.keyPrefix(in: location)
        chunkSize = try reader.integer("chunk.size", in: 1...ChunkIndex.chunkSizeMax) ?? chunkSize
        compression = try reader.compression()
        encryption = try reader.encryption()
        customMetadataFields = try reader.customMetadataFields()
        warnings = try reader.warningsForUnreadSettings()
    }
}

extension PluginSettingsReader {
    /// The advice that a warning gives for each plug-in setting that has no effect, keyed by the prefix of the
    /// setting's name.
    private static let remedies: KeyValuePairs = [
        "fetch.": "The broker manages the caches for remote reads itself.",
        "metrics.": "The broker's own metrics cover tiered storage.",
        "upload.rate.limit.": "Set remote.log.manager.copy.max.bytes.per.second instead.",
        "storage.s3.api.call.": "The timeout of a request depends on its size.",
        "storage.aws.certificate.check.":
            "The certificate of an HTTPS endpoint is always verified.",
        "storage.aws.checksum.check.": "Uploads always include a checksum.",
        "storage.overwrite.": "Each upload has a new key.",
        "encryption.key.": "It applies only if encryption is enabled and its key pair is listed.",
    ]

    fileprivate mutating func rejectUnsupportedFeatures() throws(RemoteStorageSettingsError) {
        if let format = text("segment.format"), format.lowercased() != "kafka" {
            throw error("segment.format", "The format \(format) is not supported. Only kafka is.")
        }
        if try flag("key.prefix.mask") {
            throw error(
                "key.prefix.mask",
                "The prefix cannot be masked, because messages contain whole keys. Remove the setting."
            )
        }
    }

    fileprivate mutating func keyPrefix(in location: ObjectStoreLocation)
        throws(RemoteStorageSettingsError) -> String
    {
        let prefix = text("key.prefix") ?? ""
        let key = prefix + "topic"
        do { try ObjectKey.validate(key) } catch {
            throw self.error("key.prefix", "The prefix produces invalid keys. \(error)")
        }
        if case .directory = location, ObjectKey.components(of: key).joined(separator: "/") != key {
            throw error(
                "key.prefix",
                "In a directory, the prefix must not start with a slash or contain two adjacent slashes."
            )
        }
        return prefix
    }

    fileprivate mutating func compression() throws(RemoteStorageSettingsError) -> CompressionPolicy
    {
        switch (try flag("compression.enabled"), try flag("compression.heuristic.enabled")) {
        case (true, true): return .unlessCompressed
        case (true, false): return .always
        case (false, false): return .never
        case (false, true):
            throw error(
                "compression.heuristic.enabled", "It requires \(prefix)compression.enabled=true.")
        }
    }

    fileprivate mutating func encryption() throws(RemoteStorageSettingsError) -> EncryptionSettings?
    {
        guard try flag("encryption.enabled") else { return nil }
        let activeID = try required("encryption.key.pair.id")
        let ids = list("encryption.key.pairs")
        guard ids.contains(activeID), !ids.contains(where: { $0.contains(":") }) else {
            throw error(
                "encryption.key.pairs",
                "The list must include the active key pair \(activeID), and no ID may contain a colon."
            )
        }
        var pairs: [EncryptionSettings.KeyPair] = []
        for id in ids {
            pairs.append(
                EncryptionSettings.KeyPair(
                    id: id,
                    publicKeyPath: try required("encryption.key.pairs.\(id).public.key.file"),
                    privateKeyPath: try required("encryption.key.pairs.\(id).private.key.file")))
        }
        return EncryptionSettings(activeKeyPairID: activeID, keyPairs: pairs)
    }

    fileprivate mutating func customMetadataFields() throws(RemoteStorageSettingsError)
        -> Set<CustomMetadataField>
    {
        let name = "custom.metadata.fields.include"
        let fields = list(name).map(CustomMetadataField.init(rawValue:))
        guard !fields.contains(nil) else {
            let valid = CustomMetadataField.allCases.map(\.rawValue).joined(separator: ", ")
            throw error(name, "The list may contain only \(valid).")
        }
        return Set(fields.compactMap(\.self))
    }

    /// Returns a warning for each setting that was not read. Throws for an unknown encryption setting, because ignoring
    /// a misspelled name could upload unencrypted data.
    fileprivate func warningsForUnreadSettings() throws(RemoteStorageSettingsError) -> [String] {
        try unreadNames.map { name throws(RemoteStorageSettingsError) in
            let remedy = Self.remedies.first { name.hasPrefix($0.key) }?.value
            if remedy == nil, name.hasPrefix("encrypt") {
                throw error(name, "There is no such setting. Correct its name, or remove it.")
            }
            return "\(prefix)\(name) has no effect. "
                + (remedy ?? "The configured store has no such setting.")
        }
    }
}

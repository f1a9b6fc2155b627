internal import ObjectAccess

extension PluginSettingsReader {
    private static let backendName = "storage.backend.class"
    private static let s3Class = "io.aiven.kafka.tieredstorage.storage.s3.S3Storage"
    private static let directoryClass =
        "io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage"
    private static let defaultProviderClass =
        "software.amazon.awssdk.auth.credentials.DefaultCredentialsProvider"
    /// The plug-in's settings that correspond to a parameter of an S3 URL.
    private static let s3Parameters: KeyValuePairs = [
        "storage.s3.endpoint.url": "endpoint", "storage.s3.region": "region",
        "storage.s3.path.style.access.enabled": "path-style",
        "storage.s3.storage.class": "storage-class",
    ]

    /// Returns the location that `remote.log.storage.url` or the plug-in's back end specifies. The plug-in's S3
    /// settings, such as the credentials, apply in both cases.
    mutating func location() throws(RemoteStorageSettingsError) -> ObjectStoreLocation {
        let location = try baseLocation()
        guard case .s3(var bucket) = location else { return location }
        for (name, parameter) in Self.s3Parameters {
            guard let value = text(name) else { continue }
            let normalized = parameter == "path-style" ? value.lowercased() : value
            do { try bucket.setParameter(parameter, to: normalized) } catch {
                throw self.error(name, error.description)
            }
        }
        bucket.partSize =
            try integer("storage.s3.multipart.upload.part.size", in: S3Location.partSizes)
            ?? bucket.partSize
        bucket.credentials = try credentials()
        return .s3(bucket)
    }

    private mutating func baseLocation() throws(RemoteStorageSettingsError) -> ObjectStoreLocation {
        let urlKey = RemoteStorageSettings.urlKey
        switch (brokerSetting(urlKey), text(Self.backendName)) {
        case (let url?, nil):
            do { return try ObjectStoreLocation(url: url) } catch {
                throw RemoteStorageSettingsError(key: urlKey, error.description)
            }
        case (.some, .some):
            throw error(Self.backendName, "\(urlKey) also selects a store. Remove one of the two.")
        case (nil, nil):
            throw RemoteStorageSettingsError(
                key: urlKey, isMissing: true,
                "Tiered storage needs a store. Set s3://bucket/prefix or file:///path."
            )
        case (nil, Self.directoryClass?):
            let root = try required("storage.root")
            guard root.hasPrefix("/") else {
                throw error("storage.root", "The path must be absolute.")
            }
            return .directory(path: "/" + ObjectKey.components(of: root).joined(separator: "/"))
        case (nil, Self.s3Class?):
            let name = try required("storage.s3.bucket.name")
            do { return .s3(try S3Location(bucket: name)) } catch {
                throw self.error("storage.s3.bucket.name", error.description)
            }
        case (nil, let other?):
            throw error(
                Self.backendName,
                "The back end \(other) is not built in. The supported back ends are \(Self.s3Class), "
                    + "for Amazon S3 and compatible stores, and \(Self.directoryClass).")
        }
    }

    /// Returns the configured access key, or nil to use the default credential sources of the AWS SDKs. Throws if the
    /// settings select an unsupported source, because ignoring that setting could give the broker the wrong identity.
    private mutating func credentials() throws(RemoteStorageSettingsError) -> S3Location
        .Credentials?
    {
        for (name, accepted) in [
            ("storage.aws.credentials.file", nil),
            ("storage.aws.credentials.provider.class", Self.defaultProviderClass),
        ] {
            guard let value = text(name), value != accepted else { continue }
            throw error(
                name,
                "This source of credentials is not supported. Remove the setting. The broker then "
                    + "uses the AWS environment variables, a web identity token, the AWS profile, or "
                    + "the role of its container or instance.")
        }
        let (accessKey, secretKey) = ("storage.aws.access.key.id", "storage.aws.secret.access.key")
        guard text(accessKey) != nil || text(secretKey) != nil else { return nil }
        return S3Location.Credentials(
            accessKey: try required(accessKey), secretKey: try required(secretKey),
            sessionToken: text("storage.aws.session.token"))
    }
}

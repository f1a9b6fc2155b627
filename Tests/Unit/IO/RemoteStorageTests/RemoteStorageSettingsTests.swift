import ObjectAccess
import RemoteStorage
import Testing

@Suite struct RemoteStorageSettingsTests {
    private static let backends = "io.aiven.kafka.tieredstorage.storage"

    /// Parses settings in the form `name=value;…`. A name that does not start with `remote.` gets the plug-in's prefix.
    private func parse(_ text: String) throws(RemoteStorageSettingsError) -> RemoteStorageSettings {
        var properties: [String: String] = [:]
        for setting in text.split(separator: ";") {
            let name = setting.prefix { $0 != "=" }
            let key = (name.hasPrefix("remote.") ? "" : "rsm.config.") + name
            properties[key] = String(setting.dropFirst(name.count + 1))
        }
        return try RemoteStorageSettings(properties: properties)
    }

    @Test func `the URL alone selects the default settings`() throws {
        let expected = RemoteStorageSettings(location: .directory(path: "/tiered"))
        #expect(try parse("remote.log.storage.url=file:///tiered") == expected)
        let plugin = "storage.backend.class=\(Self.backends).filesystem.FileSystemStorage"
        #expect(try parse("\(plugin);storage.root=/tiered/") == expected)
    }

    @Test func `the S3 settings of Aiven's plug-in are read without warnings`() throws {
        let settings = try parse(
            "remote.log.storage.manager.class.name=\(RemoteStorageSettings.aivenClassName);"
                + "storage.backend.class=\(Self.backends).s3.S3Storage;storage.s3.bucket.name=b ;"
                + "storage.s3.region=r;storage.s3.endpoint.url=http://h:1;chunk.size=1024;"
                + "storage.s3.path.style.access.enabled=FALSE;storage.s3.storage.class=STANDARD_IA;"
                + "storage.s3.multipart.upload.part.size=6000000;storage.aws.access.key.id=a;"
                + "storage.aws.secret.access.key=hidden;key.prefix=/p;segment.format=kafka")
        let url = "s3://b?region=r&endpoint=http://h:1&path-style=false&storage-class=STANDARD_IA"
        guard case .s3(var bucket) = try ObjectStoreLocation(url: url) else {
            throw CancellationError()
        }
        bucket.partSize = 6_000_000
        bucket.credentials = S3Location.Credentials(accessKey: "a", secretKey: "hidden")
        var expected = RemoteStorageSettings(location: .s3(bucket))
        (expected.chunkSize, expected.keyPrefix) = (1_024, "/p")
        #expect(settings == expected)
        #expect(!"\(settings) \(bucket)".contains("hidden"))
    }

    @Test func `each setting without effect produces a warning`() throws {
        let settings = try parse(
            "remote.log.storage.url=file:///t;fetch.chunk.cache.size=1;storage.s3.region=r;"
                + "upload.rate.limit.bytes.per.second=1")
        #expect(
            settings.warnings.map { $0.prefix { $0 != " " }.dropFirst("rsm.config.".count) } == [
                "fetch.chunk.cache.size", "storage.s3.region", "upload.rate.limit.bytes.per.second",
            ])
    }

    @Test func `the plug-in's settings are read under a custom prefix`() throws {
        let settings = try parse(
            "remote.log.storage.url=s3://b;remote.log.storage.manager.impl.prefix=remote.x.;"
                + "remote.x.chunk.size=5;chunk.size=6")
        #expect(settings.chunkSize == 5)
    }

    @Test(arguments: [
        ("remote.log.storage.url=", "remote.log.storage.url"),
        ("remote.log.storage.url=gs://b", "remote.log.storage.url"),
        ("remote.log.storage.manager.class.name=com.Other", "class.name"),
        (
            "remote.log.storage.url=;storage.backend.class=\(backends).gcs.GcsStorage",
            "backend.class"
        ),
        ("storage.backend.class=\(backends).s3.S3Storage", "backend.class"),
        ("remote.log.storage.url=;storage.backend.class=\(backends).s3.S3Storage", "bucket.name"),
        ("remote.log.storage.url=file:///t;key.prefix=/p", "key.prefix"),
        ("key.prefix=../", "key.prefix"), ("key.prefix.mask=true", "mask"),
        ("chunk.size=0", "chunk.size"), ("segment.format=iceberg", "format"),
        ("compression.enabled=yes", "compression.enabled"),
        ("compression.heuristic.enabled=true", "heuristic.enabled"),
        ("encryption.enable=true", "encryption.enable"), ("encryption.enabled=true", "pair.id"),
        ("encryption.enabled=true;encryption.key.pair.id=a;encryption.key.pairs=b", "pairs"),
        ("encryption.enabled=true;encryption.key.pair.id=a;encryption.key.pairs=a", "key.file"),
        ("custom.metadata.fields.include=SIZE", "include"),
        ("storage.aws.access.key.id=a", "secret.access.key"),
        ("storage.aws.credentials.file=/f", "credentials.file"),
        ("storage.s3.multipart.upload.part.size=1", "part.size"),
    ])
    func `an invalid or unsupported setting is rejected by its name`(text: String, key: String) {
        let error = #expect(throws: RemoteStorageSettingsError.self) {
            try parse("remote.log.storage.url=s3://b;" + text)
        }
        #expect(error?.key.hasSuffix(key) == true)
    }
}

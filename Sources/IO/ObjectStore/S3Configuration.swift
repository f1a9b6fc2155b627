package import HTTPClient

/// The location of a bucket, the credentials for it, and the properties of the objects that a client creates.
package struct S3Configuration: Sendable {
    package var bucket: String
    package var region: String
    /// The `http://` or `https://` URL of a store other than Amazon S3. The caller validates it.
    package var endpoint: String?
    /// Whether the bucket is in the URL's path rather than in its host.
    package var usesPathStyle = true
    /// The proxy for requests to the store. Requests to STS use the proxy of the environment variables.
    package var proxy = HTTPProxy.fromEnvironment
    /// The client's own credentials. If they are nil, the client uses the first of `credentialsSources` that is set up.
    package var credentials: AWSCredentials?
    package var credentialsSources = CredentialsSource.allCases
    /// The role that the client assumes with its own credentials. The role's credentials then sign all S3 requests.
    package var role: AWSRole?
    /// The region of STS. The default is `AWS_REGION`, `AWS_DEFAULT_REGION` or `region`, in this order.
    package var stsRegion: String?
    /// The default session name for a role that environment variables or an AWS profile specify.
    package var roleSessionName = "martlet"
    /// The server-side encryption: `AES256`, `aws:kms`, or empty for the bucket's default.
    package var encryption = ""
    /// The KMS key for `aws:kms`, or empty for the default key.
    package var kmsKey = ""
    /// The canned ACL of new objects, or empty for none.
    package var acl = ""
    /// The storage class of new objects, or empty for the bucket's default.
    var storageClass = ""
    /// True if the client sends a CRC-32C with each upload for S3 to verify. Otherwise S3 verifies the upload with the
    /// SHA-256 hash in the request's signature (docs/design/tiered-storage.md).
    var sendsCRC32C = false

    package init(bucket: String, region: String) {
        self.bucket = bucket
        self.region = region
    }
}

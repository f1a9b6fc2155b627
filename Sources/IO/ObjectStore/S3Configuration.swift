/// The location of a bucket, the credentials for it, and the properties of the objects that a client creates.
package struct S3Configuration: Sendable {
    package var bucket: String
    package var region: String
    /// The `http://` or `https://` URL of a store other than Amazon S3. The caller validates it.
    package var endpoint: String?
    /// Whether the bucket is in the URL's path rather than in its host.
    package var usesPathStyle = true
    /// The credentials that sign requests. If they are nil, the client searches for credentials as the AWS SDKs do.
    package var credentials: AWSCredentials?
    /// The session name for a web identity role, unless `AWS_ROLE_SESSION_NAME` is set.
    package var roleSessionName = "martlet"
    /// The server-side encryption: `AES256`, `aws:kms`, or empty for the bucket's default.
    package var encryption = ""
    /// The KMS key for `aws:kms`, or empty for the default key.
    package var kmsKey = ""
    /// The canned ACL of new objects, or empty for none.
    package var acl = ""

    package init(bucket: String, region: String) {
        self.bucket = bucket
        self.region = region
    }
}

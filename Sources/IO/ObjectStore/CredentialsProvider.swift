internal import Bytes
internal import HTTP
internal import Platform
internal import Ports
internal import TextFormats

/// The source of a client's AWS credentials. It follows the default chain of the AWS SDKs: the configuration,
/// environment variables, a web identity token, the shared credentials file, the container's role and the role of the
/// EC2 instance.
struct CredentialsProvider {
    /// How long credentials are cached. AWS issues new temporary credentials at least five minutes before the old
    /// credentials expire.
    private static let lifetime = Duration.seconds(120)

    private let http: any ObjectStoreEnvironment
    private let configuration: S3Configuration
    private let environment = HostProcess.environment.filter { !$0.value.isEmpty }
    private var cached: (credentials: AWSCredentials, expiry: Duration)?

    init(_ configuration: S3Configuration, http: any ObjectStoreEnvironment) {
        self.configuration = configuration
        self.http = http
    }

    /// The configured or cached credentials. Reading this property never requests new credentials.
    var latest: AWSCredentials? { configuration.credentials ?? cached?.credentials }

    /// Returns the credentials, and reloads them if the cached credentials have expired. `now` is a monotonic time.
    mutating func credentials(at now: Duration) throws(ObjectStoreError) -> AWSCredentials {
        if let configured = configuration.credentials { return configured }
        if let cached, now < cached.expiry { return cached.credentials }
        let credentials = try load()
        cached = (credentials, now + Self.lifetime)
        return credentials
    }

    private func load() throws(ObjectStoreError) -> AWSCredentials {
        if let credentials = Self.read(
            environment, "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN")
        {
            return credentials
        }
        if let file = environment["AWS_WEB_IDENTITY_TOKEN_FILE"],
            let role = environment["AWS_ROLE_ARN"]
        {
            return try assume(role: role, token: try Self.text(of: file))
        }
        if let credentials = Self.read(
            try profile(), "aws_access_key_id", "aws_secret_access_key", "aws_session_token")
        {
            return credentials
        }
        let relative = environment["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"].map {
            "http://169.254.170.2" + $0
        }
        if let url = relative ?? environment["AWS_CONTAINER_CREDENTIALS_FULL_URI"] {
            let token =
                try environment["AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"].map(Self.text)
                ?? environment["AWS_CONTAINER_AUTHORIZATION_TOKEN"]
            let headers = token.map { [HTTPHeaderField("Authorization", $0)] } ?? []
            return try Self.read(
                json: fetch(
                    HTTPClientRequest(url: url, headers: headers), from: "the container agent"))
        }
        return try instanceCredentials()
    }

    /// Returns the settings of the selected profile in the shared credentials file, which need not exist.
    private func profile() throws(ObjectStoreError) -> [String: String] {
        let path =
            environment["AWS_SHARED_CREDENTIALS_FILE"]
            ?? "\(environment["HOME"] ?? "")/.aws/credentials"
        guard LinuxFileSystem().exists(path) else { return [:] }
        let lines = try Self.text(of: path).split(whereSeparator: \.isNewline).map(
            \.trimmed)
        let section = lines.drop { $0 != "[\(environment["AWS_PROFILE"] ?? "default")]" }
            .dropFirst().prefix { $0.first != "[" }
        let pairs = section.map { $0.split(separator: "=", maxSplits: 1).map(\.trimmed) }
            .filter { $0.count == 2 }
        return Dictionary(pairs.map { ($0[0], $0[1]) }) { _, last in last }
    }

    private func assume(role: String, token: String) throws(ObjectStoreError) -> AWSCredentials {
        let session = environment["AWS_ROLE_SESSION_NAME"] ?? configuration.roleSessionName
        let form =
            "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=\(PercentEncoding.encode(role))"
            + "&RoleSessionName=\(PercentEncoding.encode(session))&WebIdentityToken=\(PercentEncoding.encode(token))"
        let request = HTTPClientRequest(
            method: "POST",
            url: environment["AWS_ENDPOINT_URL_STS"]
                ?? awsEndpoint(service: "sts", region: configuration.region),
            headers: [HTTPHeaderField("Content-Type", "application/x-www-form-urlencoded")],
            body: SharedBytes(utf8: form))
        let response = try fetch(request, from: "AWS STS")
        guard let key = response.element("AccessKeyId"),
            let secret = response.element("SecretAccessKey")
        else {
            throw ObjectStoreError(
                .missingCredentials, "The response of AWS STS has no credentials.",
                isRetriable: true)
        }
        return AWSCredentials(
            accessKey: key, secretKey: secret, sessionToken: response.element("SessionToken"))
    }

    /// Fetches the credentials of the EC2 instance's role from the instance metadata service (IMDSv2).
    private func instanceCredentials() throws(ObjectStoreError) -> AWSCredentials {
        let base = environment["AWS_EC2_METADATA_SERVICE_ENDPOINT"] ?? "http://169.254.169.254"
        let server = "the EC2 metadata service (the last source of AWS credentials)"
        let latest = base + (base.hasSuffix("/") ? "latest" : "/latest")
        let lifetime = HTTPHeaderField("X-aws-ec2-metadata-token-ttl-seconds", "60")
        let session = try fetch(
            HTTPClientRequest(
                method: "PUT", url: "\(latest)/api/token", headers: [lifetime], body: .empty),
            from: server)
        var request = HTTPClientRequest(
            url: "\(latest)/meta-data/iam/security-credentials/",
            headers: [HTTPHeaderField("X-aws-ec2-metadata-token", session.body.utf8 ?? "")])
        request.url += try fetch(request, from: server).body.utf8?.trimmed ?? ""
        return try Self.read(json: fetch(request, from: server))
    }

    private func fetch(_ request: HTTPClientRequest, from server: String) throws(ObjectStoreError)
        -> HTTPClientResponse
    {
        var request = request
        (request.connectTimeout, request.timeout, request.responseBytesMax) = (
            .seconds(2), .seconds(10), 1 << 16
        )
        let response: HTTPClientResponse
        do { response = try http.perform(request, to: server) } catch {
            guard error.cause != .cancelled else { throw error }
            throw ObjectStoreError(
                .missingCredentials, error.message, isRetriable: error.isRetriable)
        }
        guard response.isSuccess else {
            throw ObjectStoreError(
                .missingCredentials, "The request to \(server) returned HTTP \(response.status).",
                isRetriable: response.status >= 500 || response.status == 429)
        }
        return response
    }

    private static func text(of path: String) throws(ObjectStoreError) -> String {
        do { return try LinuxFileSystem().text(of: path).trimmed } catch {
            throw ObjectStoreError(
                .missingCredentials, "The AWS credentials cannot be read: \(error).")
        }
    }

    private static func read(
        _ values: [String: String], _ key: String, _ secret: String, _ token: String
    ) -> AWSCredentials? {
        guard let key = values[key], let secret = values[secret] else { return nil }
        return AWSCredentials(accessKey: key, secretKey: secret, sessionToken: values[token])
    }

    private static func read(json response: HTTPClientResponse) throws(ObjectStoreError)
        -> AWSCredentials
    {
        let json: JSONValue
        do { json = try JSONValue(parsing: response.body.utf8 ?? "") } catch {
            throw ObjectStoreError(
                .missingCredentials, "The response for the AWS role is \(error).", isRetriable: true
            )
        }
        guard
            let key = json["AccessKeyId"]?.string,
            let secret = json["SecretAccessKey"]?.string
        else {
            throw ObjectStoreError(
                .missingCredentials, "The response for the AWS role has no credentials.",
                isRetriable: true)
        }
        return AWSCredentials(
            accessKey: key, secretKey: secret, sessionToken: json["Token"]?.string)
    }
}

/// Returns the URL of an AWS service in a region.
func awsEndpoint(service: String, region: String) -> String {
    "https://\(service).\(region).amazonaws.com\(region.hasPrefix("cn-") ? ".cn" : "")"
}

extension StringProtocol {
    /// The text without leading and trailing whitespace.
    fileprivate var trimmed: String {
        String(drop(while: \.isWhitespace).reversed().drop(while: \.isWhitespace).reversed())
    }
}

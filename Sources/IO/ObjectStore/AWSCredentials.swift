internal import Model
internal import TimeFormats

/// The AWS credentials that sign requests.
package struct AWSCredentials: Sendable {
    let accessKey: String
    let secretKey: String
    /// The session token, which only temporary credentials have.
    let sessionToken: String?

    package init(accessKey: String, secretKey: String, sessionToken: String? = nil) {
        self.accessKey = accessKey
        self.secretKey = secretKey
        self.sessionToken = sessionToken
    }
}

/// An IAM role, and the properties of the session in which a client assumes the role.
package struct AWSRole: Sendable {
    let arn: String
    /// The name that identifies the session in AWS's audit log.
    let sessionName: String
    /// The value that the role's trust policy requires as `sts:ExternalId`, if any.
    package var externalID: String?

    package init(arn: String, sessionName: String) {
        self.arn = arn
        self.sessionName = sessionName
    }
}

/// A place where a host provides AWS credentials. The AWS SDKs search these sources in the same order.
package enum CredentialsSource: CaseIterable, Sendable, CustomStringConvertible {
    case environmentVariables, webIdentity, profile, container, instance

    package var description: String {
        switch self {
        case .environmentVariables: "AWS_ACCESS_KEY_ID with AWS_SECRET_ACCESS_KEY"
        case .webIdentity: "AWS_WEB_IDENTITY_TOKEN_FILE with AWS_ROLE_ARN"
        case .profile: "the AWS profile"
        case .container: "the container's role"
        case .instance: "the EC2 instance's role"
        }
    }
}

/// Credentials together with the time at which their issuer stops accepting them.
struct IssuedCredentials {
    let credentials: AWSCredentials
    var expiration: Timestamp?
}

extension IssuedCredentials {
    /// Reads temporary credentials from the fields of an XML or JSON response. Returns nil if a key is missing.
    init?(tokenField: String, reading field: (String) -> String?) {
        guard let key = field("AccessKeyId"), let secret = field("SecretAccessKey") else {
            return nil
        }
        credentials = AWSCredentials(
            accessKey: key, secretKey: secret, sessionToken: field(tokenField))
        expiration = field("Expiration").flatMap(parseAWSTime)
    }
}

private let awsTimeFormat = DateFormat(constant: "yyyy-MM-dd'T'HH:mm:ssZ")

/// Parses an ISO 8601 time in a response from AWS, rounded down to a second.
func parseAWSTime(_ text: String) -> Timestamp? {
    // Remove fractional seconds and replace the zone Z, because `awsTimeFormat` cannot parse them.
    let rest = text.dropFirst("1970-01-01T00:00:00".count)
    let zone = rest.drop { $0 == "." || $0.isNumber }
    let normalized = text.dropLast(rest.count) + (zone == "Z" ? "+00:00" : zone)
    return awsTimeFormat.parse(String(normalized)).map { Timestamp($0) }
}

internal import ConnectAPI
internal import ConnectorKit
internal import HTTPClient
internal import ObjectStore

/// The settings of the S3 sink that select its credentials and its proxy. The settings have the same names as in
/// Confluent's connector.
enum S3AccessSettings {
    /// The way of obtaining credentials that the class name in `s3.credentials.provider.class` selects.
    enum CredentialsProvider: Equatable, Sendable {
        case defaultChain
        /// The sink assumes an IAM role, and authenticates to STS with the configured keys or AWS's default chain.
        case assumedRole
        case only(CredentialsSource)
    }

    private static let assumeRoleClass =
        "io.confluent.connect.s3.auth.AwsAssumeRoleCredentialsProvider"
    private static let sdkPackages = [
        "com.amazonaws.auth.", "software.amazon.awssdk.auth.credentials.",
    ]
    /// The providers of versions 1 and 2 of the AWS SDK for Java, by their names within `sdkPackages`.
    private static let sdkProviders: [String: CredentialsProvider] = [
        "DefaultAWSCredentialsProviderChain": .defaultChain,
        "DefaultCredentialsProvider": .defaultChain,
        "EnvironmentVariableCredentialsProvider": .only(.environmentVariables),
        "WebIdentityTokenCredentialsProvider": .only(.webIdentity),
        "WebIdentityTokenFileCredentialsProvider": .only(.webIdentity),
        "ProfileCredentialsProvider": .only(.profile),
        "profile.ProfileCredentialsProvider": .only(.profile),
        "ContainerCredentialsProvider": .only(.container),
        "InstanceProfileCredentialsProvider": .only(.instance),
    ]

    static let accessKey = ConfigKey.string(
        "aws.access.key.id", default: "",
        "The AWS access key ID. If this setting is empty, the sink uses the AWS credentials of the worker's host."
    )
    static let secretKey = ConfigKey.password(
        "aws.secret.access.key", default: "", "The AWS secret access key for aws.access.key.id.")
    static let provider = ConfigKey.className(
        "s3.credentials.provider.class", default: "",
        "The class that provides credentials: AwsAssumeRoleCredentialsProvider or a provider class of the AWS SDK."
    ).map { name throws(InvalidValue) -> CredentialsProvider in
        if name.isEmpty { return .defaultChain }
        if name == assumeRoleClass || assumeRoleClass.hasSuffix("." + name) { return .assumedRole }
        let shortName = name.dropFirst(sdkPackages.first(where: name.hasPrefix)?.count ?? 0)
        guard let provider = sdkProviders[String(shortName)] else {
            throw InvalidValue(
                "The class must be \(assumeRoleClass), or one of these classes of the AWS SDK: "
                    + "\(sdkProviders.keys.sorted().joined(separator: ", ")).")
        }
        return provider
    }
    static let roleARN = ConfigKey.string(
        "s3.credentials.provider.sts.role.arn", default: "",
        "The ARN of the IAM role that AwsAssumeRoleCredentialsProvider assumes.")
    static let sessionName = ConfigKey.string(
        "s3.credentials.provider.sts.role.session.name", default: "martlet-connect",
        "The name of the role's session in AWS's audit log."
    ).nonEmpty()
    static let externalID = ConfigKey.password(
        "s3.credentials.provider.sts.role.external.id", default: "",
        "The external ID, if the role's trust policy requires an external ID.")
    static let stsRegion = ConfigKey.string(
        "s3.credentials.provider.sts.region", default: "",
        "The AWS region for STS requests. The default is the worker's AWS_REGION, or s3.region if that is unset."
    ).require("The value is not a valid AWS region name.") {
        $0.isEmpty || S3Settings.isHostLabel($0)
    }

    static let proxyURL = ConfigKey.password(
        "s3.proxy.url", default: "", "The URL of an HTTP proxy for the requests to S3."
    ).require("The value must have the form http[s]://[user:password@]host[:port].") {
        $0.value.isEmpty || HTTPProxy(url: $0.value) != nil
    }
    static let proxyUser = ConfigKey.string(
        "s3.proxy.user", default: "", "The user for Basic authentication at the proxy.")
    static let proxyPassword = ConfigKey.password(
        "s3.proxy.password", default: "", "The password of the proxy's user.")

    static let definition: ConfigDefinition = [
        accessKey, secretKey, provider, roleARN, sessionName, externalID, stsRegion, proxyURL,
        proxyUser, proxyPassword,
    ]

    static let usageRules: [SettingUsage.Rule] = [
        .requires(secretKey.name, if: "aws.access.key.id is set") { !$0[accessKey].isEmpty },
        .requires(provider.name, if: "aws.access.key.id is empty, or the provider assumes a role") {
            $0[accessKey].isEmpty || [.defaultChain, .assumedRole].contains($0[provider])
        },
        .requires(
            sessionName.name, externalID.name, stsRegion.name,
            if: "s3.credentials.provider.class is AwsAssumeRoleCredentialsProvider"
        ) { $0[provider] == .assumedRole },
        .requires(proxyUser.name, if: "s3.proxy.url is set") { !$0[proxyURL].value.isEmpty },
        .requires(proxyPassword.name, if: "s3.proxy.url is set and the proxy has a user") {
            if case .server(_, let user, _) = proxy(in: $0) { !user.isEmpty } else { false }
        },
    ]

    static func problems(in config: Config) -> [ConfigProblem] {
        switch (config[provider] == .assumedRole, config[roleARN].isEmpty) {
        case (true, true):
            [
                ConfigProblem(
                    roleARN.name,
                    "AwsAssumeRoleCredentialsProvider needs the setting \(roleARN.name).")
            ]
        case (false, false):
            // Reject these settings, because the sink would ignore the role and write with other credentials than
            // intended.
            [
                ConfigProblem(
                    provider.name,
                    "To assume the role in \(roleARN.name), set this setting to \(assumeRoleClass)."
                )
            ]
        case (true, false), (false, true): []
        }
    }

    static func applyAccessSettings(_ config: Config, to store: inout S3Configuration) {
        if !config[accessKey].isEmpty {
            store.credentials = AWSCredentials(
                accessKey: config[accessKey], secretKey: config[secretKey].value)
        }
        store.roleSessionName = "martlet-connect"
        store.proxy = proxy(in: config)
        switch config[provider] {
        case .defaultChain: break
        case .only(let source): store.credentialsSources = [source]
        case .assumedRole:
            store.role = AWSRole(arn: config[roleARN], sessionName: config[sessionName])
            if !config[externalID].value.isEmpty {
                store.role?.externalID = config[externalID].value
            }
            if !config[stsRegion].isEmpty { store.stsRegion = config[stsRegion] }
        }
    }

    private static func proxy(in config: Config) -> HTTPProxy {
        HTTPProxy(
            url: config[proxyURL].value, user: config[proxyUser],
            password: config[proxyPassword].value) ?? .fromEnvironment
    }
}

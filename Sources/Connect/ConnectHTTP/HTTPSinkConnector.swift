internal import Bytes
internal import Configuration
public import ConnectAPI
internal import Model
internal import Ports

/// The plug-ins of this module.
public enum HTTPPlugins {
    public static var all: [Plugin] { [.sink(HTTPSinkConnector.self)] }
}

/// The connector that sends record values to an HTTP endpoint.
final class HTTPSinkConnector: SinkConnector {
    static let descriptor = PluginDescriptor(
        className: "io.confluent.connect.http.HttpSinkConnector",
        summary: "Sends records to an HTTP endpoint.",
        config: HTTPSinkSettings.definition)

    private let config: Config

    init(config: Config, context: any ConnectorContext) { self.config = config }

    func validate() -> [ConfigProblem] {
        do { _ = try HTTPClientRequest(config) } catch { return [error.problem] }
        return HTTPSinkSettings.conflicts(in: config)
    }

    func taskConfigs(maxTasks: Int) -> [[String: String]] {
        Array(repeating: config.properties, count: maxTasks)
    }

    static func makeTask(config: Config, context: any SinkTaskContext) throws(ConnectError)
        -> any SinkTask
    {
        do {
            return HTTPSinkTask(config, template: try HTTPClientRequest(config), context: context)
        } catch {
            throw ConnectError([error.problem])
        }
    }
}

private struct InvalidRequestSetting: Error {
    let problem: ConfigProblem
}

extension HTTPClientRequest {
    /// Creates the parts that all requests of a task share.
    fileprivate init(_ config: Config) throws(InvalidRequestSetting) {
        typealias Keys = HTTPSinkSettings
        self.init(method: config[Keys.method].rawValue, url: "")
        (connectTimeout, timeout) = (config[Keys.connectTimeout], config[Keys.requestTimeout])
        responseBytesMax = 1 << 20
        for pair in config[Keys.headers].split(separator: Character(config[Keys.headerSeparator])) {
            let parts = pair.split(separator: ":", maxSplits: 1).map(\.trimmedAsInJava)
            guard parts.count == 2 else {
                throw InvalidRequestSetting(
                    problem: ConfigProblem("headers", "Each header must have the form name:value."))
            }
            // A fixed length would truncate the bodies, although the server accepts the requests.
            guard parts[0].lowercased() != "content-length" else {
                throw InvalidRequestSetting(
                    problem: ConfigProblem("headers", "Remove Content-Length. The sink sets it."))
            }
            headers.append(HTTPHeaderField(parts[0], parts[1]))
        }
        if !headers.contains(where: { $0.name.lowercased() == "content-type" }) {
            let type =
                config[Keys.format] == .json ? "application/json" : "text/plain; charset=UTF-8"
            headers.append(HTTPHeaderField("Content-Type", type))
        }
        if config[Keys.authentication] == .basic {
            let credentials = SharedBytes(
                utf8: "\(config[Keys.user]):\(config[Keys.password].value)")
            headers.append(HTTPHeaderField("Authorization", "Basic \(credentials.base64)"))
        }
        let tlsProperties = config.properties(withPrefix: "https.")
        do { tls = try TLSSettings(reading: { tlsProperties[$0] }) } catch {
            throw InvalidRequestSetting(
                problem: ConfigProblem(Keys.url.name, "An https.ssl setting is invalid. \(error)"))
        }
    }
}

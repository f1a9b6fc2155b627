/// The part of a plug-in that divides the copying of data into tasks. Implement `SourceConnector` or `SinkConnector`.
///
/// The worker calls each connector instance on a single thread, so the connector's methods may block. For `validate`
/// and `alterOffsets`, the worker creates short-lived instances that it never starts.
public protocol Connector: AnyObject, SendableMetatype {
    /// The connector's name and settings.
    static var descriptor: PluginDescriptor { get }
    /// The task's Java class name. The worker stores the name as `task.class`, so that a Java worker can run the tasks.
    static var taskClassName: String { get }

    /// Stores the configuration. The initializer must not perform I/O.
    ///
    /// - Throws: An error of the kind `config` if the settings cannot be used together.
    init(config: Config, context: any ConnectorContext) throws(ConnectError)

    /// Returns the problems that involve several settings or the external system, such as wrong credentials.
    func validate() -> [ConfigProblem]
    /// Acquires the resources that `taskConfigs` and `refresh` need. The worker calls this method once.
    ///
    /// - Throws: An error that fails the connector.
    func start() throws(ConnectError)
    /// Returns the settings of at most `maxTasks` tasks. The settings of each task must be valid for
    /// `descriptor.config`, and may include additional keys.
    ///
    /// - Throws: An error that fails the connector.
    func taskConfigs(maxTasks: Int) throws(ConnectError) -> [[String: String]]
    /// Performs periodic work, such as looking for new tables. The worker first calls this method after `start`.
    ///
    /// - Returns: the delay until the next call, or nil for no further calls.
    /// - Throws: An error that fails the connector.
    func refresh() throws(ConnectError) -> Duration?
    /// Releases resources. The worker calls this method once after `start`, even if `start` failed.
    func stop()
}

extension Connector {
    /// The default class name: the connector's class name with the suffix `Task` in place of `Connector`.
    public static var taskClassName: String {
        let name = descriptor.className
        return (name.hasSuffix("Connector") ? String(name.dropLast("Connector".count)) : name)
            + "Task"
    }

    /// The default implementation finds no problems.
    public func validate() -> [ConfigProblem] { [] }
    /// The default implementation does nothing.
    ///
    /// - Throws: No error.
    public func start() throws(ConnectError) {}
    /// The default implementation does nothing and requests no further calls.
    ///
    /// - Throws: No error.
    public func refresh() throws(ConnectError) -> Duration? { nil }
    /// The default implementation does nothing.
    public func stop() {}
}

/// The name, version and settings of a plug-in.
public struct PluginDescriptor: Sendable {
    /// The name by which configurations refer to the plug-in. A replacement for a Java plug-in uses the fully qualified
    /// name of the Java class.
    public var className: String
    /// Additional names of the plug-in. The simple class name, with and without a suffix such as `Connector`, is always
    /// accepted.
    public var aliases: [String]
    /// The plug-in's version, or nil to use the worker's version.
    public var version: String?
    /// One sentence that describes the plug-in.
    public var summary: String
    /// The plug-in's settings, against which the worker validates a configuration.
    public var config: ConfigDefinition
    /// The declaration of the settings that the plug-in reads. The worker warns about all other settings. If the
    /// declaration is nil, the plug-in may read any setting, and the worker does not warn.
    public var usage: SettingUsage?

    /// Creates a descriptor.
    public init(
        className: String, aliases: [String] = [], version: String? = nil, summary: String,
        config: ConfigDefinition = [], usage: SettingUsage? = nil
    ) {
        self.className = className
        self.aliases = aliases
        self.version = version
        self.summary = summary
        self.config = config
        self.usage = usage
    }
}

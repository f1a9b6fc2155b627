public import ConnectAPI
public import ConnectWorker
internal import Platform

extension ConnectWorker {
    /// Runs a worker with the built-in plug-ins and `plugins`, and exits the process when the worker stops.
    ///
    /// The program takes the arguments of `martlet`: `connect-standalone WORKER [CONNECTOR...]` or
    /// `connect-distributed WORKER`. Call this method from synchronous code, because it blocks the thread.
    ///
    /// ```swift
    /// ConnectWorker.main(adding: [.source(CounterConnector.self)])
    /// ```
    ///
    /// - Parameter plugins: The additional plug-ins. An additional plug-in replaces a built-in plug-in that has the
    ///   same class name.
    public static func main(adding plugins: [Plugin]) -> Never {
        let words = CommandLine.arguments.dropFirst()
        let modes: [String?: Mode] = [
            "connect-standalone": .standalone, "connect-distributed": .distributed,
        ]
        guard let mode = modes[words.first] else {
            HostProcess.writeError(
                "The first argument must be connect-standalone or connect-distributed.\n")
            HostProcess.exit(1)
        }
        HostProcess.exit(
            run(mode, arguments: Array(words.dropFirst()), plugins: BuiltInPlugins.all + plugins))
    }
}

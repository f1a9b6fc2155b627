extension NodeConfiguration {
    /// The memory limit in bytes of the child process that serves the console and the schema registry, or nil if the
    /// node derives the limit from its own memory limit.
    public var childProcessMemoryBytesMax: Int? {
        let bytes = settings.int("child.process.memory.max.bytes")
        return bytes > 0 ? bytes : nil
    }

    /// The host name that `parse` has looked up, or nil if no listener needed it. The child process parses the
    /// configuration with this name, so that both processes use the same addresses.
    public var resolvedHostName: String? { hostName }
}

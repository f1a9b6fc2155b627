public import Configuration

extension MetadataImage {
    /// Returns one dynamic config of a resource in its canonical form. Returns nil if the resource does not set it, or
    /// if the name is unknown or the value has the wrong type.
    ///
    /// Kafka's controller stores a value as the client wrote it, such as `True` or a number with spaces around it. Code
    /// that interprets a value must therefore use this method instead of `config(_:of:)`.
    public func canonicalConfig(_ name: String, of resource: ConfigResource) -> String? {
        guard let text = config(name, of: resource) else { return nil }
        return resource.setting(named: name)?.kind.canonical(text)
    }
}

extension ConfigResource {
    /// Returns the definition of one of this resource's configs, or nil if the name is unknown.
    public func setting(named name: String) -> Setting? {
        switch kind {
        case .topic: SettingTables.topic(name)
        case .group: SettingTables.group(name)
        case .clientMetrics: SettingTables.clientMetrics(name)
        default: SettingTables.broker(name)
        }
    }
}

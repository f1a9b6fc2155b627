internal import ClientRuntime
internal import ClientSetup
internal import Model
internal import Settings
internal import TextFormats
internal import ToolKit

// Each `apply` method reads the properties that the client supports, and ignores all others.

extension ProducerConfiguration {
    mutating func apply(_ properties: Properties) throws(ToolFailure) {
        guard properties["transactional.id"] == nil else {
            throw .failed(
                "transactional.id: The tools do not read this property. "
                    + "For transactions, run producer-perf-test with --transactional-id.")
        }
        do { try update(from: properties) } catch { throw ToolFailure(error) }
    }

    static func acks(_ text: String) throws(ToolFailure) -> Acks {
        do { return try Acks.setting.parse(text) } catch { throw ToolFailure(error) }
    }
}

extension ConsumerConfiguration {
    mutating func apply(_ properties: Properties) throws(ToolFailure) {
        do { try update(from: properties) } catch { throw ToolFailure(error) }
    }

    /// Applies the consumer group properties for the group `id`. Does nothing if `id` is nil.
    mutating func apply(group properties: Properties, named id: Identifier?) throws(ToolFailure) {
        guard let id else { return }
        var group = self.group ?? GroupConfiguration(id: id)
        do { try group.update(from: properties) } catch { throw ToolFailure(error) }
        self.group = group
    }

    static func parseIsolationLevel(_ text: String) throws(ToolFailure) -> IsolationLevel {
        do { return try IsolationLevel.setting.parse(text) } catch { throw ToolFailure(error) }
    }
}

extension ShareConfiguration {
    /// Builds a share consumer's configuration from a tool's arguments. Throws if the group flag and `group.id` name
    /// different groups.
    static func fromArguments(
        _ flag: String, else defaultID: String, _ arguments: Arguments, _ properties: Properties
    ) throws(ToolFailure) -> ShareConfiguration {
        let given = arguments.value(flag)
        let id = given ?? properties["group.id"] ?? defaultID
        if let other = properties["group.id"], other != id {
            throw .usage(
                "The group ids provided in different places (directly using '--\(flag)', via "
                    + "'--command-property', or via '--command-config') do not match. Detected group "
                    + "ids: '\(id)', '\(other)'")
        }
        var settings = ShareConfiguration(groupID: Identifier(id))
        do { try settings.update(from: properties) } catch { throw ToolFailure(error) }
        return settings
    }
}

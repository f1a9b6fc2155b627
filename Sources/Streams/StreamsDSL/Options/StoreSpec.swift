import Model
import Serialization
import StreamsCore

/// The key and value serdes of an operator's output. A serde is nil if it is unknown.
struct SerdePair<Key, Value>: Sendable {
    let key: Serde<Key>?
    let value: Serde<Value>?

    /// Creates the pair. A nil serde is replaced by the default serde of its type, if the type has a default.
    init(_ key: Serde<Key>? = nil, _ value: Serde<Value>? = nil) {
        self.key = key ?? Self.defaultSerde()
        self.value = value ?? Self.defaultSerde()
    }

    func overridingSerdes(key: Serde<Key>?, value: Serde<Value>?) -> Self {
        Self(key ?? self.key, value ?? self.value)
    }

    func requireSerde(by user: String) throws(TopologyError) -> (
        key: Serde<Key>, value: Serde<Value>
    ) {
        (try key.requireSerde(by: user), try value.requireSerde(by: user))
    }

    private static func defaultSerde<T>() -> Serde<T>? {
        func providedSerde<Provider: DefaultSerdeProviding>(of type: Provider.Type) -> Serde<T>? {
            type.serde as? Serde<T>
        }
        guard let type = T.self as? any DefaultSerdeProviding.Type else { return nil }
        return providedSerde(of: type)
    }
}

extension Optional {
    func requireSerde<T>(by user: String) throws(TopologyError) -> Serde<T>
    where Wrapped == Serde<T> {
        guard let self else {
            throw TopologyError(
                "\(user) has no serde for \(T.self). Pass a serde to the operator, or conform the type to "
                    + "DefaultSerdeProviding.")
        }
        return self
    }
}

/// The settings of a store after the defaults were applied (Kafka's `MaterializedInternal`).
struct StoreSpec<Key, Value>: Sendable {
    let name: String
    let serdes: SerdePair<Key, Value>
    var settings: Materialized<Key, Value>
    let options: StreamsBuilderOptions

    /// Applies the defaults to `settings`. `generatedName` is evaluated only if `settings` has no name.
    init(
        _ settings: Materialized<Key, Value>?, inheriting serdes: SerdePair<Key, Value>,
        options: StreamsBuilderOptions, generatedName: @autoclosure () -> String
    ) {
        self.settings = settings ?? Materialized()
        self.serdes = serdes.overridingSerdes(key: settings?.keySerde, value: settings?.valueSerde)
        self.options = options
        name = settings?.name ?? generatedName()
    }

    /// The history retention in milliseconds, or nil if the store is not versioned.
    var history: Int64? { settings.history?.inMilliseconds }

    private var type: StoreType { settings.storeType ?? options.storeType }

    /// True if the store keeps record headers. As in Kafka, only persistent stores can keep headers.
    var storesHeaders: Bool { options.storesHeaders && type != .inMemory }

    func tableDefinition() throws -> any AnyStoreDefinition {
        let (key, value) = try serdes.requireSerde(by: "Store \(name)")
        guard let history = settings.history else {
            return applyingOptions(Stores.keyValue(name, key: key, value: value))
        }
        guard settings.name != nil else {
            throw TopologyError(
                "The versioned store \(name) has no name. Set a name in Materialized.")
        }
        return applyingOptions(
            Stores.versioned(name, key: key, value: value, historyRetention: history)
        )
        .withHeaders(false)
    }

    /// Returns the retention period of a window or session store that needs at least `minimum` milliseconds.
    func retention(atLeast minimum: Int64) throws -> Duration {
        guard settings.history == nil else {
            throw TopologyError("Store \(name) is windowed, so it cannot be versioned.")
        }
        let retention = settings.retention ?? .milliseconds(minimum)
        guard retention.inMilliseconds >= minimum else {
            throw TopologyError(
                "The retention period of store \(name) is shorter than its windows and their grace period. "
                    + "Use at least \(minimum) ms.")
        }
        return retention
    }

    func applyingOptions<Store>(_ definition: StoreDefinition<Store>) -> StoreDefinition<Store> {
        definition.with(type).withCaching(settings.isCached).withHeaders(storesHeaders)
            .with(settings.changelog)
    }
}

extension StoreDefinition {
    func with(_ type: StoreType) -> Self {
        switch type {
        case .persistent: self
        case .inMemory: inMemory()
        case .custom(let supplier): withSupplier(supplier)
        }
    }

    func with(_ changelog: Changelog) -> Self {
        switch changelog {
        case .enabled(let configs): withLogging(topicConfigs: configs)
        case .disabled: withoutLogging()
        }
    }
}

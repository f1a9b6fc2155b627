internal import Model
public import Serialization

/// A namespace for the functions that define state stores (Kafka's `Stores`).
///
///     let counts = Stores.keyValue("counts", key: .string, value: .int64).withCaching()
///
/// As in Kafka, a store is by default persistent, has a changelog and has no record cache.
public enum Stores {
    /// Defines a ``KeyValueStore``.
    public static func keyValue<Key, Value>(_ name: String, key: Serde<Key>, value: Serde<Value>)
        -> StoreDefinition<KeyValueStore<Key, Value>>
    {
        StoreDefinition(name, .keyValue, keySerde: key) {
            KeyValueStore($0, StoreCodec(key, value, store: $0.store))
        }
    }

    /// Defines a ``WindowStore``. `retention` must be at least `windowSize`, and should include the grace period. A
    /// store that retains duplicates keeps every value that is written to a window, instead of only the latest value.
    public static func window<Key, Value>(
        _ name: String, key: Serde<Key>, value: Serde<Value>, windowSize: Duration,
        retention: Duration,
        retainsDuplicates: Bool = false
    ) -> StoreDefinition<WindowStore<Key, Value>> {
        let size = windowSize.inMilliseconds
        let kind = StoreConfiguration.Kind.window(
            size: size, retention: retention.inMilliseconds, retainsDuplicates: retainsDuplicates)
        return StoreDefinition(name, kind, keySerde: key) {
            WindowStore(
                $0, StoreCodec(key, value, store: $0.store), size: size,
                retainsDuplicates: retainsDuplicates)
        }
    }

    /// Defines a ``SessionStore``. `retention` should cover the inactivity gap and the grace period.
    public static func session<Key, Value>(
        _ name: String, key: Serde<Key>, value: Serde<Value>, retention: Duration
    ) -> StoreDefinition<SessionStore<Key, Value>> {
        StoreDefinition(name, .session(retention: retention.inMilliseconds), keySerde: key) {
            SessionStore($0, StoreCodec(key, value, store: $0.store))
        }
    }

    /// Defines a ``VersionedStore``. `historyRetention` limits how far in the past the store accepts reads and writes.
    public static func versioned<Key, Value>(
        _ name: String, key: Serde<Key>, value: Serde<Value>, historyRetention: Duration
    ) -> StoreDefinition<VersionedStore<Key, Value>> {
        StoreDefinition(
            name, .versioned(historyRetention: historyRetention.inMilliseconds), keySerde: key
        ) {
            VersionedStore($0, StoreCodec(key, value, store: $0.store))
        }
    }
}

/// The description of a store (Kafka's `StoreBuilder`). This value is also the typed handle with which processors
/// and queries look up the store.
public struct StoreDefinition<Store>: AnyStoreDefinition {
    package var configuration: StoreConfiguration
    /// The `Serde` of the store's keys.
    fileprivate let keySerde: any Sendable
    package let open: @Sendable (StoreAccess) -> Store

    init(
        _ name: String, _ kind: StoreConfiguration.Kind, keySerde: any Sendable,
        open: @escaping @Sendable (StoreAccess) -> Store
    ) {
        configuration = StoreConfiguration(name: name, kind: kind)
        self.keySerde = keySerde
        self.open = open
    }

    /// The name of the store, which is also part of the name of its changelog topic.
    public var name: String { configuration.name }

    /// The type-erased form in which a topology keeps this definition.
    public var erased: ErasedStoreDefinition {
        ErasedStoreDefinition(
            configuration: configuration, storeType: ObjectIdentifier(Store.self), definition: self)
    }

    /// Keeps the store in memory. The store is then restored from its changelog at every start.
    public func inMemory(_ isInMemory: Bool = true) -> Self {
        modifyingConfiguration { $0.isPersistent = !isInMemory }
    }

    /// Keeps the store in the backend that `supplier` returns (KIP-954). If the store already has a supplier, the new
    /// supplier receives that supplier's backend as its base, and can decorate it.
    public func withSupplier(_ supplier: StoreSupplier) -> Self {
        modifyingConfiguration { $0.suppliers.append(supplier) }
    }

    /// Enables the record cache, which combines repeated writes to a key until the next commit or until the cache is
    /// full. Versioned stores and stores that retain duplicates ignore this setting.
    public func withCaching(_ isCached: Bool = true) -> Self {
        modifyingConfiguration { $0.isCached = isCached }
    }

    /// Enables the store's changelog. `topicConfigs` overrides the default settings of the changelog topic.
    public func withLogging(topicConfigs: [String: String] = [:]) -> Self {
        modifyingConfiguration {
            $0.isLogged = true
            $0.topicConfigs = topicConfigs
        }
    }

    /// Disables the changelog. The contents are then lost when the task moves to another instance.
    public func withoutLogging() -> Self { modifyingConfiguration { $0.isLogged = false } }

    /// Keeps record headers with each value and in the changelog (KIP-1271).
    public func withHeaders(_ storesHeaders: Bool = true) -> Self {
        modifyingConfiguration { $0.storesHeaders = storesHeaders }
    }

    private func modifyingConfiguration(_ change: (inout StoreConfiguration) -> Void) -> Self {
        var copy = self
        change(&copy.configuration)
        return copy
    }
}

/// The protocol that every ``StoreDefinition`` conforms to, so that one list can hold definitions of different types.
public protocol AnyStoreDefinition: Sendable {
    /// The name of the store.
    var name: String { get }
    /// The type-erased form in which a topology keeps the definition.
    var erased: ErasedStoreDefinition { get }
}

/// A store definition whose type is checked at run time.
public struct ErasedStoreDefinition: Sendable {
    package let configuration: StoreConfiguration
    package let storeType: ObjectIdentifier
    let definition: any Sendable

    /// Returns the serde of the store's keys, or nil if the definition has another type.
    package func keySerde<Store, Key>(of type: Store.Type) -> Serde<Key>? {
        (definition as? StoreDefinition<Store>)?.keySerde as? Serde<Key>
    }

    /// Returns the typed store, or nil if the definition has another type.
    package func open<Store>(_ access: StoreAccess, as type: Store.Type) -> Store? {
        (definition as? StoreDefinition<Store>)?.open(access)
    }
}

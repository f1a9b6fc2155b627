// `import MartletSchemas` also provides `SchemaRegistryClient`, `SchemaReference` and `Serde`.
@_exported public import RegistryClient
@_exported public import SchemaFormats
@_exported public import Serialization

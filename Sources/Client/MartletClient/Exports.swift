// `import MartletClient` also provides `Serde` and `RecordHeader`.
@_exported public import Serialization

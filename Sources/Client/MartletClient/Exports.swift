// `import MartletClient` also provides `Serde`, `RecordHeader` and the protocols for logs and metrics.
@_exported public import Observability
@_exported public import Serialization

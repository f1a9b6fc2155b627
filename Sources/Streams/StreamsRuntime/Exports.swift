// `import StreamsRuntime` also provides the log events and the protocols for logs and metrics.
@_exported public import Observability

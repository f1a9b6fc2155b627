// `import Diagnostics` also provides the findings and the observations that `Health` declares.
@_exported public import Health

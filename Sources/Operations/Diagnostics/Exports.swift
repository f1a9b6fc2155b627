// `import Diagnostics` also provides the findings and the health data types that `Health` declares.
@_exported public import Health

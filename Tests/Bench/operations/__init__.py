"""The part `operations` of `make bench`: the CPU time of each frequent operation, against Apache Kafka.

`table` lists the operations, and `comparison` measures them. The other modules generate the load.
"""

# This import adds Tests/Interop to the search path for modules.
import apache_kafka  # noqa: F401

"""Generates the cases from Kafka's setting definitions, and finds the ends of each range from Kafka's verdicts."""

import itertools
import re

from support.settings.cases import ACCEPTED, FILE, INVALID, Case
from support.settings.verdicts import QUOTA_ENTITIES

# The scopes in which the settings of each of Kafka's tables are tried.
SCOPES = {
    "broker": [FILE, "cluster", "broker"],
    "throttle": [FILE, "cluster", "broker"],
    "topic": ["topic"],
    "group": ["group"],
    "client-metrics": ["client-metrics"],
    "user": ["user"],
    "ip": ["ip"],
}
# The broker settings that are also tried with a listener prefix.
LISTENER_SETTINGS = re.compile(r"max\.connection(s|\.creation\.rate)|num\.network\.threads|ssl\.client\.auth")
BITS = {"SHORT": 16, "INT": 32, "LONG": 64}
VALUES_BY_TYPE = {
    "BOOLEAN": ["true", " FALSE ", "1", ""],
    "DOUBLE": "-1e-9 0 0.5 0.500001 1 1.000001 1e400 -Infinity inf NaN 0.5d 0x1p-1 0x1 x".split(),
    "STRING": ["", "x"],
    "LIST": ["", "x", ","],
    "CLASS": ["", "no.such.Class"],
    "PASSWORD": ["", "x"],
}
QUOTA_VALUES = "-1 0 0.5 1 1.0000001 1.5 2147483647 2147483648 9223372036854775807 1e19 inf nan".split()
THROTTLED_REPLICAS = ["*", "none", "0:1", "0:1, 1:2", "0:1,,1:2", "*,", "*,0:1", "+0:1", "-0:1", "0:", "0:1:2"]
# Further values of the settings that have their own syntax.
SYNTAX_VALUES = {
    "follower.replication.throttled.replicas": THROTTLED_REPLICAS,
    "leader.replication.throttled.replicas": THROTTLED_REPLICAS,
    "max.connections.per.ip.overrides": [
        *("127.0.0.2:0", "127.0.0.2:-1", "127.0.0.2:2147483648", "127.0.0.2", "127.0.0.2:1,", "127.0.0.2 : 1"),
        *("::2:1", "[::2]:1", "localhost:1000", "a b:1", "a/b:1"),
    ],
    "share.auto.offset.reset": [
        *("earliest", "EARLIEST", "none", "by_duration", "by_duration:", "by_duration:PT1H", "by_duration:pt1.5s"),
        *("by_duration:-PT1H", "by_duration:P1W", "by_duration:P", "by_duration:PT", "by_duration:P1Y"),
    ],
    "match": ["client_id=a.*", "client_id", "client_id=", "client_id==a", "=client_id=a", "client_id=a=", "x=a"]
    + ["client_id=(", "client_id=(?P<n>a)", "client_id=a{", "client_id=(?|a)", "client_id=\\K"],
    "group.share.assignors": ["simple,x"],
    "retention.ms": ["+1", "01", " 1 ", "1\u00a0", "1.0", "1e3", "0x1", "1L", "1_000"],
}
TIERED = {"remote.log.storage.system.enable": "true"}
BROKER_ONLY = {"process.roles": "broker", "listeners": "PLAINTEXT://localhost:9092"}
BROKER_SCOPES = SCOPES["broker"]
# The rules between settings that the defaults of the other settings hide, as (scopes, other settings, setting).
COMBINATIONS = [
    (BROKER_SCOPES, {"log.cleaner.threads": "2"}, "log.cleaner.dedupe.buffer.size"),
    (BROKER_SCOPES, {"log.cleaner.max.compaction.lag.ms": "1000"}, "log.cleaner.min.compaction.lag.ms"),
    (BROKER_SCOPES, {"max.connections.per.ip.overrides": "127.0.0.1:100"}, "max.connections.per.ip"),
    (BROKER_SCOPES, {"log.local.retention.ms": "1000"}, "log.retention.ms"),
    (BROKER_SCOPES, {"log.local.retention.bytes": "1000"}, "log.retention.bytes"),
    (BROKER_SCOPES, {"log.retention.bytes": "1000"}, "log.local.retention.bytes"),
    ([FILE], TIERED, "log.local.retention.ms"),
    ([FILE], {**TIERED, "log.retention.bytes": "1000"}, "log.local.retention.bytes"),
    ([FILE], {"log.retention.ms": "1000"}, "log.retention.hours"),
    ([FILE], {"log.flush.interval.ms": "1000"}, "log.flush.scheduler.interval.ms"),
    ([FILE], BROKER_ONLY, "controller.quorum.auto.join.enable"),
    *(
        ([FILE], {f"group.{kind}.min.session.timeout.ms": "1"}, f"group.{kind}.session.timeout.ms")
        for kind in ("consumer", "share", "streams")
    ),
    (["topic"], {"max.compaction.lag.ms": "1000"}, "min.compaction.lag.ms"),
    (["topic"], {"retention.bytes": "1000"}, "local.retention.bytes"),
]


def kafka_verdicts(tables, judge):
    """Returns Kafka's verdict on every case. `judge` returns the verdict on one case."""
    subjects = [(scope, name, {}) for table, scopes in SCOPES.items() for name in tables[table] for scope in scopes]
    subjects += [("listener", name, {}) for name in tables["broker"] if LISTENER_SETTINGS.fullmatch(name)]
    subjects += [(scope, name, given) for scopes, given, name in COMBINATIONS for scope in scopes]
    broker, verdicts = tables["broker"] | tables["throttle"], {}
    for scope, name, given in subjects:
        definition = (broker if scope in [*BROKER_SCOPES, "listener"] else tables[scope])[name]
        verdicts.update(explore(Case(scope, name, "", tuple(given.items())), definition, judge))
    # Other settings do not affect the verdict on a value that is out of range.
    return {case: verdict for case, verdict in verdicts.items() if not (case.given and verdict == INVALID)}


def explore(subject, definition, judge):
    """Returns the verdicts on the values of one setting. `subject` is a case whose value is ignored."""

    def verdict(value):
        return judge(subject._replace(value=str(value)))

    if subject.scope in QUOTA_ENTITIES:
        values = QUOTA_VALUES
    elif definition["type"] in BITS:
        values = integer_values(definition, lambda number: verdict(number) == ACCEPTED)
    else:
        values = text_values(definition)
    values = [*map(str, values), *SYNTAX_VALUES.get(subject.name, [])]
    verdicts = {subject._replace(value=value): verdict(value) for value in values}
    if subject.scope != FILE and ACCEPTED not in verdicts.values():
        # The setting cannot be changed in this scope, and one plausible value is enough to show that.
        case = subject._replace(value=definition["default"] or "1")
        return {case: judge(case)}
    return verdicts


def integer_values(definition, is_accepted):
    """Returns the ends of the type's range, the numbers around 0, and both sides of each end of the accepted range."""
    most = (1 << BITS[definition["type"]] - 1) - 1
    probes = sorted({-most - 1, -1, 0, 1, int(definition["default"] or 1000), most})
    values = set(probes)
    for low, high in itertools.pairwise(probes):
        if (accepts_low := is_accepted(low)) != is_accepted(high):
            while high - low > 1:
                # Most ends are next to a probe, so the search tries that number first.
                middle = low + 1 if low in probes else high - 1 if high in probes else (low + high) // 2
                low, high = (middle, high) if is_accepted(middle) == accepts_low else (low, middle)
            values |= {low, high}
    return [*sorted(values), most + 1, ""]


def text_values(definition):
    listed = re.search(r"\[([\w, ]+)\]", definition["validator"])
    choices = sorted(listed[1].split(", ")) if listed else []
    values = [*VALUES_BY_TYPE[definition["type"]], *choices, *(choice.swapcase() for choice in choices[:1])]
    if default := definition["default"]:
        values += [default, f"{default},", f"{default},{default}"] if definition["type"] == "LIST" else [default]
    return values

"""Sample Protobuf files and random Protobuf files."""

INTEGERS = ["int32", "int64", "uint32", "uint64", "sint32", "sint64", "fixed32", "fixed64", "sfixed32", "sfixed64"]
SCALARS = INTEGERS + ["bool", "string", "bytes", "double"]
WELL_KNOWN = """syntax = "proto3";
import "google/protobuf/any.proto"; import "google/protobuf/duration.proto"; import "google/protobuf/field_mask.proto";
import "google/protobuf/struct.proto"; import "google/protobuf/timestamp.proto";
import "google/protobuf/wrappers.proto";
message M { google.protobuf.Any a = 1; google.protobuf.Duration d = 2; google.protobuf.FieldMask m = 3;
  google.protobuf.Struct s = 4; repeated google.protobuf.Timestamp t = 5; google.protobuf.Int64Value w = 6; }
"""
EVERYTHING = r"""syntax = "proto2";
package shop.v1;

import "google/protobuf/descriptor.proto";

option java_package = "com.\"shop\"";

message Order {
  reserved 4;
  reserved 9 to 11;
  reserved "old";

  option (rule) = {
    name: "a\nb",
    limits: [
      1,
      -2
    ]
  };

  required int64 id = 1 [default = -5];
  optional bytes note = 2 [
    deprecated = true,
    default = "\377x"
  ];
  map<string, Line> lines = 3;
  repeated group Part = 7 {
    optional Status status = 8 [default = OPEN];
  }

  oneof payment {
    string card = 5 [json_name = "CARD"];
  }

  extensions 100 to max;

  message Line {}
  enum Status {
    OPEN = 0;
    CLOSED = -1;
  }
}
message Rule {
  optional string name = 1;
  repeated sint32 limits = 2 [packed = true];
}

extend google.protobuf.MessageOptions {
  optional Rule rule = 50000;
}

service Orders {
  rpc Watch (Order) returns (stream Order);
}
"""


def random_file(generator):
    syntax = generator.choice(["proto2", "proto3"])
    types = SCALARS + ["A", "B", ".p.A.Inner", "E"]

    def body():
        numbers = generator.sample([*range(1, 20), 2047, 536870911], 9)
        labels = ["optional", "repeated", "optional" if syntax == "proto2" else ""]
        plain = [
            f"{generator.choice(labels)} {generator.choice(types)} field_{number} = {number};" for number in numbers[:6]
        ]
        members = " ".join(f"{generator.choice(types)} member_{number} = {number};" for number in numbers[6:8])
        key = generator.choice(INTEGERS + ["string", "bool"])
        entry = f"map<{key}, {generator.choice(types)}> entries = {numbers[8]};"
        return " /* comment */\n".join(plain + [entry, f"oneof choice {{ {members} }}"])

    return (
        f'syntax = "{syntax}"; package p; message A {{ {body()} message Inner {{ {body()} }} }}'
        f" message B {{ {body()} }} enum E {{ ZERO = 0; ONE = 1; MINUS = -1; }}"
    )

#include "file_checks.h"

#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <google/protobuf/reflection.h>
#include <google/protobuf/unknown_field_set.h>

#include <algorithm>
#include <set>

namespace martlet {
namespace {

// libprotobuf's parser is recursive and has no depth limit.
constexpr size_t depth_max = 32;
// The linker stores the full name of every element, and compares each range with every other range and field.
constexpr size_t full_name_max = 512;
constexpr size_t ranges_max = 500;
constexpr int imports_max = 1000;
// The linker compares each option of an element with the earlier ones, and recurses along the parts of its name.
constexpr int options_max = 200;
constexpr int option_name_parts_max = 16;
// To interpret an option, libprotobuf recurses through all messages that the option's type can reach.
constexpr size_t messages_max = 4000;
// The parser records a source location of several hundred bytes for most tokens. A location contains its whole
// path, so a token counts once more for every four levels of nesting.
constexpr size_t tokens_max = 400000;
// The parser copies the options of an `extensions` statement to each of its ranges.
constexpr size_t copied_option_bytes_max = 1 << 20;
// The limit on the number of elements times the longest name. A field may refer to its type by a short relative name,
// which the linker replaces with the full name.
constexpr size_t name_bytes_max = 16 << 20;
// The limit on the size of the encoded options times the longest name. A value of one byte is printed with its name.
constexpr size_t printed_option_bytes_max = 32 << 20;
// libprotobuf represents the value of an option as a dynamic message, which has storage for every field of its type.
// This is the limit on the fields that it may have to allocate.
constexpr size_t option_fields_max = 4000000;

using Tokenizer = pb::io::Tokenizer;

[[noreturn]] void reject(const std::string &before, size_t limit, const std::string &after) {
    throw std::runtime_error(before + " " + std::to_string(limit) + " " + after);
}

// Calls `visit` with each token, and checks the nesting of the brackets. .proto files have comments in the style of
// C++. The values of options have them in the style of the shell.
template <typename Visitor> void scan(const std::string &text, Tokenizer::CommentStyle comments, const Visitor &visit) {
    pb::io::ArrayInputStream stream(text.data(), static_cast<int>(text.size()));
    FirstError error;
    Tokenizer tokens(&stream, &error);
    tokens.set_comment_style(comments);
    // The closing brackets that are expected, innermost last.
    std::string expected;
    while (tokens.Next()) {
        char symbol = tokens.current().type == Tokenizer::TYPE_SYMBOL ? tokens.current().text[0] : 0;
        if (symbol == '{') expected += '}';
        if (symbol == '[') expected += ']';
        if (symbol == '<') expected += '>';
        if (!expected.empty() && symbol == expected.back()) expected.pop_back();
        if (expected.size() > depth_max) reject("the file is nested more than", depth_max, "levels deep");
        visit(tokens.current().text, expected.size());
    }
    // The parser recovers from these errors, and could then see other brackets than this function did.
    require(error.text.empty(), error.text);
}

// The parser copies the name after `extend` to each field of the block.
class ExtendeeCheck {
    bool is_in_name = false;
    size_t bytes = 0;

  public:
    void add(const std::string &token) {
        bool is_name_part = token == "." || token[0] == '_' || std::isalpha(static_cast<unsigned char>(token[0]));
        is_in_name = is_name_part && (is_in_name || token == "extend");
        bytes = is_in_name ? bytes + token.size() : 0;
        if (bytes > 2 * full_name_max) reject("a full name is longer than", full_name_max, "bytes");
    }
};

// The parser copies the options of an `extensions` statement to each further range of the statement.
class RangeOptionsCheck {
    bool is_in_statement = false, follows_comma = false;
    size_t statement_depth = 0, copies = 0, copied_bytes = 0;

  public:
    void add(const std::string &token, size_t depth) {
        bool is_number = std::isdigit(static_cast<unsigned char>(token[0]));
        if (is_in_statement && is_number && follows_comma) copies++;
        follows_comma = token == ",";
        if (is_in_statement && depth > statement_depth && copies > 0) {
            copied_bytes += copies * (token.size() + 16);
            if (copied_bytes > copied_option_bytes_max) {
                reject("the options of the extension ranges are larger than", copied_option_bytes_max, "bytes");
            }
        } else if (!is_number && !follows_comma && token != "to" && token != "max") {
            is_in_statement = token == "extensions";
            statement_depth = depth;
            copies = 0;
        }
    }
};

// Returns the options of an element, or null if it has none.
const pb::Message *options_of(const pb::Message &element) {
    const pb::FieldDescriptor *field = element.GetDescriptor()->FindFieldByName("options");
    if (!field || !element.GetReflection()->HasField(element, field)) return nullptr;
    return &element.GetReflection()->GetMessage(element, field);
}

// Counts the values in encoded custom options. The types of the values are not known here, so all bytes that are a
// valid encoding count as a message. An Any restarts libprotobuf's own depth limit.
void count_encoded_values(const pb::UnknownFieldSet &fields, size_t depth, Totals &totals) {
    if (depth > depth_max) reject("the value of an option is nested more than", depth_max, "levels deep");
    for (int index = 0; index < fields.field_count(); index++) {
        const pb::UnknownField &field = fields.field(index);
        bool has_bytes = field.type() == pb::UnknownField::TYPE_LENGTH_DELIMITED;
        if (has_bytes && field.length_delimited().rfind("type.google", 0) == 0) totals.option_anys++;
        pb::UnknownFieldSet nested;
        if (has_bytes ? nested.ParseFromString(field.length_delimited())
                      : field.type() == pb::UnknownField::TYPE_GROUP) {
            totals.option_messages++;
            count_encoded_values(has_bytes ? nested : field.group(), depth + 1, totals);
        }
    }
}

void check_options(const pb::Message &options, Totals &totals) {
    count_encoded_values(options.GetReflection()->GetUnknownFields(options), 0, totals);
    auto list = options.GetReflection()->GetRepeatedFieldRef<pb::UninterpretedOption>(
        options, options.GetDescriptor()->FindFieldByName("uninterpreted_option"));
    if (list.size() > options_max) reject("an element has more than", options_max, "options");
    for (const pb::UninterpretedOption &option : list) {
        if (option.name_size() > option_name_parts_max) {
            reject("the name of an option has more than", option_name_parts_max, "parts");
        }
        if (!option.has_aggregate_value()) continue;
        totals.option_messages++;
        scan(option.aggregate_value(), Tokenizer::SH_COMMENT_STYLE, [&](const std::string &token, size_t) {
            if (token == "{" || token == "<") totals.option_messages++;
            if (token == "/") totals.option_anys++;
        });
    }
}

// The linker creates an error message for every pair of overlapping ranges, and for every field in each of them.
void check_ranges(const pb::Message &element, const std::string &name) {
    // The end of each range is exclusive.
    std::vector<std::pair<int64_t, int64_t>> ranges;
    if (auto *message = dynamic_cast<const pb::DescriptorProto *>(&element)) {
        for (auto &range : message->reserved_range()) ranges.emplace_back(range.start(), range.end());
        for (auto &range : message->extension_range()) ranges.emplace_back(range.start(), range.end());
    } else if (auto *enumeration = dynamic_cast<const pb::EnumDescriptorProto *>(&element)) {
        for (auto &range : enumeration->reserved_range()) ranges.emplace_back(range.start(), range.end() + int64_t{1});
    }
    std::string subject = name.substr(name.rfind('.') + 1);
    if (ranges.size() > ranges_max) reject(subject + " has more than", ranges_max, "reserved and extension ranges");
    std::sort(ranges.begin(), ranges.end());
    for (size_t index = 0; index < ranges.size(); index++) {
        require(ranges[index].first < ranges[index].second, subject + " has a range that ends before it starts");
        require(index == 0 || ranges[index - 1].second <= ranges[index].first,
                subject + " has reserved or extension ranges that overlap");
    }
}

// `DebugString` prints the type of a group inside the group's field. It would never finish a group that contains
// itself, and it would repeat a type that several groups share. .proto text cannot express either case.
template <typename Scope>
void check_groups(const Scope &scope, const pb::Descriptor *parent, std::vector<const pb::FieldDescriptor *> fields) {
    for (int index = 0; index < scope.extension_count(); index++) fields.push_back(scope.extension(index));
    std::set<const pb::Descriptor *> used;
    for (const pb::FieldDescriptor *field : fields) {
        if (field->type() != pb::FieldDescriptor::TYPE_GROUP) continue;
        const pb::Descriptor *type = field->message_type();
        require(type->file() == field->file() && type->containing_type() == parent && used.insert(type).second,
                "the group " + field->full_name() + " needs a type of its own that is declared next to the field");
    }
}

void check_groups(const pb::Descriptor &message) {
    std::vector<const pb::FieldDescriptor *> fields;
    for (int index = 0; index < message.field_count(); index++) fields.push_back(message.field(index));
    check_groups(message, &message, std::move(fields));
    for (int index = 0; index < message.nested_type_count(); index++) check_groups(*message.nested_type(index));
}

// Returns the number of messages and fields that the value of an option can contain.
size_t count_option_types(const pb::DescriptorPool &pool) {
    std::set<const pb::Descriptor *> seen;
    std::vector<const pb::Descriptor *> pending;
    auto add = [&](const pb::Descriptor *type) {
        if (type && seen.insert(type).second) pending.push_back(type);
    };
    for (std::string kind :
         {"File", "Message", "Field", "Oneof", "Enum", "EnumValue", "Service", "Method", "ExtensionRange"}) {
        add(pool.FindMessageTypeByName("google.protobuf." + kind + "Options"));
    }
    size_t count = 0;
    while (!pending.empty()) {
        const pb::Descriptor *type = pending.back();
        pending.pop_back();
        std::vector<const pb::FieldDescriptor *> fields;
        pool.FindAllExtensions(type, &fields);
        for (int index = 0; index < type->field_count(); index++) fields.push_back(type->field(index));
        for (const pb::FieldDescriptor *field : fields) add(field->message_type());
        count += 1 + type->field_count();
    }
    return count;
}

} // namespace

void check_text(const std::string &text) {
    size_t token_count = 0;
    ExtendeeCheck extendee;
    RangeOptionsCheck range_options;
    scan(text, Tokenizer::CPP_COMMENT_STYLE, [&](const std::string &token, size_t depth) {
        token_count += 1 + depth / 4;
        if (token_count > tokens_max) reject("the file has more than", tokens_max, "tokens, weighted by their depth");
        extendee.add(token);
        range_options.add(token, depth);
    });
}

void check_sizes(pb::FileDescriptorProto &file, Totals &totals) {
    if (file.dependency_size() > imports_max) reject("the file has more than", imports_max, "imports");
    walk(file, file.package(), [&](pb::Message &element, const std::string &name) {
        if (name.size() > full_name_max) reject("a full name is longer than", full_name_max, "bytes");
        totals.elements++;
        totals.longest_name = std::max(totals.longest_name, name.size());
        if (const pb::Message *options = options_of(element)) check_options(*options, totals);
        check_ranges(element, name);
        if (auto *message = dynamic_cast<pb::DescriptorProto *>(&element)) {
            totals.messages++;
            totals.widest_message = std::max<size_t>(totals.widest_message, message->field_size());
        } else if (auto *field = dynamic_cast<pb::FieldDescriptorProto *>(&element)) {
            if (field->json_name().size() > full_name_max) reject("a JSON name is longer than", full_name_max, "bytes");
        }
    });
    if (totals.messages > messages_max) {
        reject("the schema and its references have more than", messages_max, "messages");
    }
    require(totals.elements * totals.longest_name <= name_bytes_max,
            "the schema and its references have too many elements for the length of their names");
    // libprotobuf prepares the types of an Any anew for each value.
    require(totals.option_messages * totals.widest_message + totals.option_anys * totals.elements <= option_fields_max,
            "the options of the schema and its references contain too many messages");
}

void check_printable(const pb::FileDescriptor &file, pb::FileDescriptorProto &proto, Totals totals) {
    check_groups(file, nullptr, {});
    for (int index = 0; index < file.message_type_count(); index++) check_groups(*file.message_type(index));
    size_t elements_with_options = 0, option_bytes = 0;
    walk(proto, "", [&](pb::Message &element, const std::string &) {
        const pb::Message *options = options_of(element);
        if (!options) return;
        elements_with_options++;
        option_bytes += options->ByteSizeLong();
    });
    // `DebugString` prepares the types of the options anew for each element, and indents each value.
    require(elements_with_options * count_option_types(*file.pool()) <= option_fields_max &&
                option_bytes * (totals.longest_name + 2 * depth_max) <= printed_option_bytes_max,
            "the descriptor has too many options. Register the schema as .proto text");
}

} // namespace martlet

#include "cprotobuf.h"

#include <google/protobuf/any.pb.h>
#include <google/protobuf/api.pb.h>
#include <google/protobuf/compiler/parser.h>
#include <google/protobuf/descriptor.pb.h>
#include <google/protobuf/duration.pb.h>
#include <google/protobuf/empty.pb.h>
#include <google/protobuf/field_mask.pb.h>
#include <google/protobuf/io/tokenizer.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <google/protobuf/reflection.h>
#include <google/protobuf/struct.pb.h>
#include <google/protobuf/timestamp.pb.h>
#include <google/protobuf/wrappers.pb.h>

#include <set>
#include <stdexcept>

namespace pb = google::protobuf;

struct cprotobuf_compiler {
    pb::DescriptorPool pool;
    // The number of messages in the pool.
    int message_count = 0;
    std::string output;
};

namespace {

// libprotobuf's parser is recursive and has no depth limit.
constexpr size_t depth_max = 32;
// The linker stores the full name of every element, and compares each range with every other range and field.
constexpr size_t full_name_max = 512;
constexpr int ranges_max = 500;
constexpr int imports_max = 1000;
// The linker compares each option of an element with the earlier ones, and recurses along the parts of its name.
constexpr int options_max = 200;
constexpr int option_name_parts_max = 16;
// To interpret an option, libprotobuf recurses through all messages that the option's type can reach.
constexpr int messages_max = 4000;

// Keeps the first error of the parser or the linker.
struct FirstError : pb::io::ErrorCollector, pb::DescriptorPool::ErrorCollector {
    std::string text;

    void AddError(int line, pb::io::ColumnNumber column, const std::string &message) override {
        if (!text.empty()) return;
        text = "line " + std::to_string(line + 1) + ", column " + std::to_string(column + 1) + ": " + message;
    }

    void AddError(const std::string &, const std::string &element, const pb::Message *, ErrorLocation,
                  const std::string &message) override {
        if (text.empty()) text = element + ": " + message;
    }
};

void require(bool condition, const std::string &message) {
    if (!condition) throw std::runtime_error(message);
}

// .proto files have comments in the style of C++. The values of options have them in the style of the shell.
void check_depth(const std::string &text, pb::io::Tokenizer::CommentStyle comments) {
    pb::io::ArrayInputStream stream(text.data(), static_cast<int>(text.size()));
    FirstError error;
    pb::io::Tokenizer tokens(&stream, &error);
    tokens.set_comment_style(comments);
    // The closing brackets that are expected, innermost last.
    std::string expected;
    while (tokens.Next()) {
        if (tokens.current().type != pb::io::Tokenizer::TYPE_SYMBOL) continue;
        char symbol = tokens.current().text[0];
        if (symbol == '{') expected += '}';
        if (symbol == '[') expected += ']';
        if (symbol == '<') expected += '>';
        if (!expected.empty() && symbol == expected.back()) expected.pop_back();
        if (expected.size() > depth_max) {
            throw std::runtime_error("the file is nested more than " + std::to_string(depth_max) + " levels deep");
        }
    }
    // The parser recovers from these errors, and could then see other brackets than this function did.
    require(error.text.empty(), error.text);
}

pb::FileDescriptorProto parse(const std::string &text) {
    check_depth(text, pb::io::Tokenizer::CPP_COMMENT_STYLE);
    pb::io::ArrayInputStream stream(text.data(), static_cast<int>(text.size()));
    // Stops at the first error, because the parser's recovery skips closing braces and so defeats the depth check.
    struct : FirstError {
        void AddError(int line, pb::io::ColumnNumber column, const std::string &message) override {
            FirstError::AddError(line, column, message);
            throw std::runtime_error(text);
        }
        using FirstError::AddError;
    } error;
    pb::io::Tokenizer tokens(&stream, &error);
    pb::compiler::Parser parser;
    parser.RecordErrorsTo(&error);
    pb::FileDescriptorProto file;
    require(parser.Parse(&tokens, &file), "the text is not a .proto file");
    file.clear_source_code_info();
    return file;
}

// Calls `visit` with each element below `element` and the element's full name.
template <typename Visitor> void walk(pb::Message &element, const std::string &name, const Visitor &visit) {
    visit(element, name);
    const pb::Reflection *reflection = element.GetReflection();
    std::vector<const pb::FieldDescriptor *> fields;
    reflection->ListFields(element, &fields);
    for (const pb::FieldDescriptor *field : fields) {
        if (!field->message_type() || !field->is_repeated()) continue;
        const pb::FieldDescriptor *name_field = field->message_type()->FindFieldByName("name");
        for (int index = 0; index < reflection->FieldSize(element, field); index++) {
            pb::Message &child = *reflection->MutableRepeatedMessage(&element, field, index);
            walk(child, name_field ? name + "." + child.GetReflection()->GetString(child, name_field) : name, visit);
        }
    }
}

void check_options(const pb::Message &element) {
    const pb::FieldDescriptor *field = element.GetDescriptor()->FindFieldByName("options");
    if (!field || !element.GetReflection()->HasField(element, field)) return;
    const pb::Message &options = element.GetReflection()->GetMessage(element, field);
    auto list = options.GetReflection()->GetRepeatedFieldRef<pb::UninterpretedOption>(
        options, options.GetDescriptor()->FindFieldByName("uninterpreted_option"));
    require(list.size() <= options_max, "an element has more than " + std::to_string(options_max) + " options");
    for (const pb::UninterpretedOption &option : list) {
        require(option.name_size() <= option_name_parts_max,
                "the name of an option has more than " + std::to_string(option_name_parts_max) + " parts");
        // A descriptor in Base64 has not passed through `parse`.
        check_depth(option.aggregate_value(), pb::io::Tokenizer::SH_COMMENT_STYLE);
    }
}

// Checks the limits of a file, and adds its messages to `message_count`.
void check_sizes(pb::FileDescriptorProto &file, int &message_count) {
    require(file.dependency_size() <= imports_max,
            "the file has more than " + std::to_string(imports_max) + " imports");
    walk(file, file.package(), [&](pb::Message &element, const std::string &name) {
        if (name.size() > full_name_max) {
            throw std::runtime_error("a full name is longer than " + std::to_string(full_name_max) + " bytes");
        }
        check_options(element);
        int ranges = 0;
        if (auto *message = dynamic_cast<pb::DescriptorProto *>(&element)) {
            message_count++;
            ranges = message->reserved_range_size() + message->extension_range_size();
        } else if (auto *enumeration = dynamic_cast<pb::EnumDescriptorProto *>(&element)) {
            ranges = enumeration->reserved_range_size();
        }
        if (ranges > ranges_max) {
            throw std::runtime_error(name.substr(name.rfind('.') + 1) + " has more than " + std::to_string(ranges_max) +
                                     " reserved and extension ranges");
        }
    });
    require(message_count <= messages_max,
            "the schema and its references have more than " + std::to_string(messages_max) + " messages");
}

// Removes the imports that are not in the pool, and returns the first of them. Confluent's registry also accepts such
// imports, as long as no field needs them.
std::string remove_missing_imports(pb::FileDescriptorProto &file, const pb::DescriptorPool &pool) {
    std::vector<std::string> names(file.dependency().begin(), file.dependency().end());
    std::set<int> exported(file.public_dependency().begin(), file.public_dependency().end());
    file.clear_dependency();
    file.clear_public_dependency();
    file.clear_weak_dependency();
    std::string missing;
    std::set<std::string> seen;
    for (size_t index = 0; index < names.size(); index++) {
        if (!pool.FindFileByName(names[index])) {
            if (missing.empty()) missing = names[index];
        } else if (seen.insert(names[index]).second) {
            if (exported.count(static_cast<int>(index))) file.add_public_dependency(file.dependency_size());
            file.add_dependency(names[index]);
        }
    }
    return missing;
}

// Removes the options that are declared by extensions or by a later version of descriptor.proto.
void remove_unknown_options(pb::FileDescriptorProto &file) {
    walk(file, "", [](pb::Message &element, const std::string &) {
        const pb::FieldDescriptor *field = element.GetDescriptor()->FindFieldByName("options");
        if (!field || !element.GetReflection()->HasField(element, field)) return;
        pb::Message &options = *element.GetReflection()->MutableMessage(&element, field);
        const pb::FieldDescriptor *list = options.GetDescriptor()->FindFieldByName("uninterpreted_option");
        const pb::Reflection *reflection = options.GetReflection();
        for (int index = reflection->FieldSize(options, list) - 1; index >= 0; index--) {
            auto &option = static_cast<const pb::UninterpretedOption &>(
                reflection->GetRepeatedMessage(options, list, index));
            if (option.name_size() > 0 && !option.name(0).is_extension() &&
                options.GetDescriptor()->FindFieldByName(option.name(0).name_part())) {
                continue;
            }
            reflection->SwapElements(&options, list, index, reflection->FieldSize(options, list) - 1);
            reflection->RemoveLast(&options, list);
        }
    });
}

// The file must have passed `check_sizes`.
const pb::FileDescriptor &link(pb::FileDescriptorProto file, const std::string &name, pb::DescriptorPool &pool) {
    file.set_name(name);
    std::string missing = remove_missing_imports(file, pool);
    FirstError first, second;
    if (const pb::FileDescriptor *linked = pool.BuildFileCollectingErrors(file, &first)) return *linked;
    // Confluent's registry does not resolve custom options, so registered schemas may use undeclared ones.
    remove_unknown_options(file);
    if (const pb::FileDescriptor *linked = pool.BuildFileCollectingErrors(file, &second)) return *linked;
    if (missing.empty()) throw std::runtime_error(second.text);
    throw std::runtime_error(second.text + " The import \"" + missing + "\" is not among the schema's references.");
}

// Map entries remain messages of their own, because the clients that register descriptors count them in message
// indexes.
pb::FileDescriptorProto decompile(pb::FileDescriptorProto file, const pb::DescriptorPool &pool, int message_count) {
    check_sizes(file, message_count);
    std::set<std::string> map_entries;
    walk(file, "", [&](pb::Message &element, const std::string &name) {
        auto *message = dynamic_cast<pb::DescriptorProto *>(&element);
        if (!message || !message->options().map_entry()) return;
        map_entries.insert(name);
        message->mutable_options()->clear_map_entry();
    });
    pb::DescriptorPool scratch(&pool);
    pb::FileDescriptorProto parsed = parse(link(file, "<descriptor>", scratch).DebugString());
    *parsed.mutable_dependency() = file.dependency();
    *parsed.mutable_public_dependency() = file.public_dependency();
    walk(parsed, "", [&](pb::Message &element, const std::string &name) {
        auto *message = dynamic_cast<pb::DescriptorProto *>(&element);
        if (!message || !map_entries.count(name)) return;
        pb::UninterpretedOption *option = message->mutable_options()->add_uninterpreted_option();
        option->add_name()->set_name_part("map_entry");
        option->mutable_name(0)->set_is_extension(false);
        option->set_identifier_value("true");
    });
    return parsed;
}

pb::FileDescriptorProto decode(const std::string &bytes) {
    pb::FileDescriptorProto file;
    require(file.ParseFromString(bytes), "the schema is neither .proto text nor a FileDescriptorProto in Base64");
    return file;
}

pb::FileDescriptorProto encode(const pb::FileDescriptor &file) {
    pb::FileDescriptorProto proto;
    file.CopyTo(&proto);
    return proto;
}

pb::FileDescriptorProto well_known(const std::string &name) {
    for (const pb::Descriptor *message :
         {pb::Any::descriptor(), pb::Api::descriptor(), pb::FileOptions::descriptor(), pb::Duration::descriptor(),
          pb::Empty::descriptor(), pb::FieldMask::descriptor(), pb::SourceContext::descriptor(),
          pb::Struct::descriptor(), pb::Timestamp::descriptor(), pb::Type::descriptor(), pb::BoolValue::descriptor()}) {
        if (message->file()->name() == name) return encode(*message->file());
    }
    throw std::runtime_error("not a well-known file");
}

pb::FileDescriptorProto run(cprotobuf_compiler &compiler, CProtobufStep step, const std::string &name,
                            const std::string &input) {
    switch (step) {
    case CProtobufStepParse: return parse(input);
    case CProtobufStepDecompile: return decompile(decode(input), compiler.pool, compiler.message_count);
    case CProtobufStepLink: {
        pb::FileDescriptorProto file = decode(input);
        check_sizes(file, compiler.message_count);
        return encode(link(std::move(file), name, compiler.pool));
    }
    case CProtobufStepWellKnown: return well_known(name);
    }
    throw std::logic_error("unknown step");
}

} // namespace

cprotobuf_compiler *cprotobuf_make(void) {
    // libprotobuf would write its warnings about a client's schema to standard error.
    static pb::LogHandler *const previous [[maybe_unused]] = pb::SetLogHandler(nullptr);
    return new cprotobuf_compiler();
}

void cprotobuf_free(cprotobuf_compiler *compiler) { delete compiler; }

int32_t cprotobuf_run(cprotobuf_compiler *compiler, CProtobufStep step, const char *name, const uint8_t *input,
                      size_t length) {
    try {
        compiler->output = run(*compiler, step, name, std::string(input, input + length)).SerializeAsString();
        return 1;
    } catch (const std::exception &error) {
        compiler->output = error.what();
        return 0;
    }
}

const uint8_t *cprotobuf_output(const cprotobuf_compiler *compiler, size_t *length) {
    *length = compiler->output.size();
    return reinterpret_cast<const uint8_t *>(compiler->output.data());
}

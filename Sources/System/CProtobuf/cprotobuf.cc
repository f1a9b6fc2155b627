#include "cprotobuf.h"

#include "file_checks.h"

#include <google/protobuf/any.pb.h>
#include <google/protobuf/api.pb.h>
#include <google/protobuf/compiler/parser.h>
#include <google/protobuf/descriptor.pb.h>
#include <google/protobuf/duration.pb.h>
#include <google/protobuf/empty.pb.h>
#include <google/protobuf/field_mask.pb.h>
#include <google/protobuf/io/tokenizer.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <google/protobuf/struct.pb.h>
#include <google/protobuf/timestamp.pb.h>
#include <google/protobuf/wrappers.pb.h>

#include <algorithm>
#include <set>
#include <utility>

using namespace martlet;

struct cprotobuf_compiler {
    pb::DescriptorPool pool;
    // The sizes of the files in the pool.
    Totals totals;
    std::string output;
};

namespace {

// Confluent's Java library prints the default of a bytes field without quotes. Returns the text with those quotes
// restored. The text is unchanged if it has no such default, so that errors have the client's line numbers.
std::string quote_bytes_defaults(const std::string &text) {
    pb::io::ArrayInputStream stream(text.data(), static_cast<int>(text.size()));
    FirstError error;
    pb::io::Tokenizer tokens(&stream, &error);
    std::string output, previous, before_previous;
    bool is_bytes_field = false, has_changed = false;
    while (tokens.Next()) {
        const std::string &token = tokens.current().text;
        bool is_unquoted = is_bytes_field && before_previous == "default" && previous == "=" &&
                           tokens.current().type != pb::io::Tokenizer::TYPE_STRING;
        bool is_empty = token == "]" || token == ",";
        output += !is_unquoted ? token + " " : is_empty ? "\"\"" + token + " " : "\"" + token + "\" ";
        has_changed = has_changed || is_unquoted;
        if (token == "bytes" && (previous == "optional" || previous == "required")) is_bytes_field = true;
        if (token == ";") is_bytes_field = false;
        before_previous = std::exchange(previous, token);
    }
    return has_changed && error.text.empty() ? output : text;
}

pb::FileDescriptorProto parse(const std::string &text) {
    check_text(text);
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

// Confluent's normalization sorts the constants of an enum by number, and the linker requires zero to come first in
// proto3. Moves the constant zero in front of the negative constants that precede it.
pb::FileDescriptorProto with_zero_constants_first(pb::FileDescriptorProto file) {
    if (file.syntax() != "proto3") return file;
    auto reorder = [](pb::RepeatedPtrField<pb::EnumDescriptorProto> &enums) {
        for (pb::EnumDescriptorProto &enumeration : enums) {
            auto first = enumeration.mutable_value()->pointer_begin(), end = enumeration.mutable_value()->pointer_end();
            auto zero = std::find_if(first, end, [](auto *constant) { return constant->number() >= 0; });
            if (zero != end && (*zero)->number() == 0) std::rotate(first, zero, zero + 1);
        }
    };
    reorder(*file.mutable_enum_type());
    std::vector<pb::DescriptorProto *> pending(file.mutable_message_type()->pointer_begin(),
                                               file.mutable_message_type()->pointer_end());
    while (!pending.empty()) {
        pb::DescriptorProto *message = pending.back();
        pending.pop_back();
        reorder(*message->mutable_enum_type());
        for (pb::DescriptorProto &nested : *message->mutable_nested_type()) pending.push_back(&nested);
    }
    return file;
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

// Removes the options that are declared by extensions or by a later version of descriptor.proto, and also the option
// with the name `also`.
void remove_unknown_options(pb::FileDescriptorProto &file, const std::string &also = "") {
    walk(file, "", [&](pb::Message &element, const std::string &) {
        const pb::FieldDescriptor *field = element.GetDescriptor()->FindFieldByName("options");
        if (!field || !element.GetReflection()->HasField(element, field)) return;
        pb::Message &options = *element.GetReflection()->MutableMessage(&element, field);
        const pb::FieldDescriptor *list = options.GetDescriptor()->FindFieldByName("uninterpreted_option");
        const pb::Reflection *reflection = options.GetReflection();
        for (int index = reflection->FieldSize(options, list) - 1; index >= 0; index--) {
            auto &option = static_cast<const pb::UninterpretedOption &>(
                reflection->GetRepeatedMessage(options, list, index));
            if (option.name_size() > 0 && !option.name(0).is_extension() && option.name(0).name_part() != also &&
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
    FirstError first, second, third;
    if (const pb::FileDescriptor *linked = pool.BuildFileCollectingErrors(file, &first)) return *linked;
    // Confluent's registry does not resolve custom options, so registered schemas may use undeclared ones.
    remove_unknown_options(file);
    if (const pb::FileDescriptor *linked = pool.BuildFileCollectingErrors(file, &second)) return *linked;
    // Confluent's Java library names the entry of the map `labels` "labelsEntry", and the linker requires
    // "LabelsEntry". The caller recognizes such an entry by the option in the parsed file.
    remove_unknown_options(file, "map_entry");
    if (const pb::FileDescriptor *linked = pool.BuildFileCollectingErrors(file, &third)) return *linked;
    if (missing.empty()) throw std::runtime_error(third.text);
    throw std::runtime_error(third.text + " The import \"" + missing + "\" is not among the schema's references.");
}

// Map entries remain messages of their own, because the clients that register descriptors count them in message
// indexes.
pb::FileDescriptorProto decompile(pb::FileDescriptorProto file, const pb::DescriptorPool &pool, Totals totals) {
    check_sizes(file, totals);
    std::set<std::string> map_entries;
    walk(file, "", [&](pb::Message &element, const std::string &name) {
        auto *message = dynamic_cast<pb::DescriptorProto *>(&element);
        if (!message || !message->options().map_entry()) return;
        map_entries.insert(name);
        message->mutable_options()->clear_map_entry();
        if (message->options().ByteSizeLong() == 0) message->clear_options();
    });
    pb::DescriptorPool scratch(&pool);
    const pb::FileDescriptor &linked = link(file, "<descriptor>", scratch);
    check_printable(linked, file, totals);
    pb::FileDescriptorProto parsed = parse(linked.DebugString());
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
    case CProtobufStepParse: return with_zero_constants_first(parse(quote_bytes_defaults(input)));
    case CProtobufStepDecompile: return decompile(decode(input), compiler.pool, compiler.totals);
    case CProtobufStepLink: {
        pb::FileDescriptorProto file = decode(input);
        check_sizes(file, compiler.totals);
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

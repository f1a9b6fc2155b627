#ifndef MARTLET_CPROTOBUF_FILE_CHECKS_H
#define MARTLET_CPROTOBUF_FILE_CHECKS_H

// The checks that a client's file must pass before libprotobuf processes it. libprotobuf assumes trusted input: it
// recurses without a limit, and several of its steps take quadratic time or memory. Each check throws
// std::runtime_error with a message for the client.

#include <google/protobuf/descriptor.pb.h>
#include <google/protobuf/io/tokenizer.h>

#include <stdexcept>

namespace martlet {

namespace pb = google::protobuf;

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

inline void require(bool condition, const std::string &message) {
    if (!condition) throw std::runtime_error(message);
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

// The sizes of a schema together with its references.
struct Totals {
    size_t messages = 0;
    // The number of messages, fields, enum constants and other elements.
    size_t elements = 0;
    // The length in bytes of the longest full name.
    size_t longest_name = 0;
    // The highest number of fields in one message.
    size_t widest_message = 0;
    // The number of message values in options.
    size_t option_messages = 0;
    // The number of google.protobuf.Any values in options.
    size_t option_anys = 0;
};

// Checks .proto text before it is parsed.
void check_text(const std::string &text);

// Checks a parsed or decoded file before it is linked, and adds its sizes to `totals`.
void check_sizes(pb::FileDescriptorProto &file, Totals &totals);

// Checks a linked descriptor before `DebugString` prints it. `proto` is the encoded form of `file`, and `totals`
// includes its sizes.
void check_printable(const pb::FileDescriptor &file, pb::FileDescriptorProto &proto, Totals totals);

} // namespace martlet

#endif

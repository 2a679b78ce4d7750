#include "proto/wire/requests/request_words.h"

#include <fmt/format.h>
#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

#include "proto/wire/table_id.h"

namespace chordfs::wire {

namespace {

using google::protobuf::FieldDescriptor;

std::string with_spaces(std::string name) {
  std::ranges::replace(name, '_', ' ');
  return name;
}

struct Subject {
  std::string kind;
  std::optional<std::uint64_t> inode;
  std::optional<std::uint32_t> arc;
};

/// Fields are known by their names, so that another kind of request needs no line here.
void look_into(const google::protobuf::Message& message, Subject& subject) {
  const auto* reflection = message.GetReflection();
  std::vector<const FieldDescriptor*> fields;
  reflection->ListFields(message, &fields);
  for (const auto* field : fields) {
    if (field->cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE) {
      if (field->containing_oneof()) subject.kind = field->name();
      // Of many steps the first says enough.
      look_into(field->is_repeated() ? reflection->GetRepeatedMessage(message, field, 0)
                                     : reflection->GetMessage(message, field),
                subject);
    } else if (field->is_repeated()) {
      continue;
    } else if ((field->name() == "arc" || field->name() == "table") &&
               field->cpp_type() == FieldDescriptor::CPPTYPE_UINT32) {
      subject.arc = subject.arc.value_or(TableId::from_number(reflection->GetUInt32(message, field)).arc());
    } else if ((field->name() == "ino" || field->name() == "dir") &&
               field->cpp_type() == FieldDescriptor::CPPTYPE_UINT64) {
      subject.inode = subject.inode.value_or(reflection->GetUInt64(message, field));
    }
  }
}

}  // namespace

std::string_view name_of(Request::KindCase kind) {
  // Every request is counted by its name, and a descriptor takes long to find one.
  static const auto names = [] {
    std::vector<std::string_view> all;
    const auto& kinds = *Request::descriptor()->FindOneofByName("kind");
    for (int i = 0; i < kinds.field_count(); ++i) {
      const auto number = static_cast<std::size_t>(kinds.field(i)->number());
      all.resize(std::max(all.size(), number + 1), "unknown");
      all[number] = kinds.field(i)->name();
    }
    return all;
  }();
  return names.at(static_cast<std::size_t>(kind));
}

std::string words_of(Request::KindCase kind) {
  const auto* field = Request::descriptor()->FindFieldByNumber(kind);
  return field ? with_spaces(field->name()) : "an unknown request";
}

std::string words_of(const Request& request) {
  Subject subject{.kind = "nothing"};
  look_into(request, subject);
  auto words = with_spaces(std::move(subject.kind));
  if (subject.inode) words += fmt::format(", inode {}", *subject.inode);
  if (subject.arc) words += fmt::format(", arc {}", *subject.arc);
  return words;
}

}  // namespace chordfs::wire

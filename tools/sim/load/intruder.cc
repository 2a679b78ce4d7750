#include "tools/sim/load/intruder.h"

#include <fmt/format.h>
#include <google/protobuf/descriptor.h>

#include "proto/wire/requests/request_words.h"

namespace chordfs {

namespace {
using google::protobuf::FieldDescriptor;
constexpr Duration kBetween = 30ms, kAnswerTime = 2s;
constexpr int kDepth = 6;

std::string text_for(const FieldDescriptor& field, Runtime& random) {
  if (field.name() == "block" || field.name() == "blocks") return std::string(kBlockIdBytes, 'b');
  if (field.name() == "node" || field.name() == "key") return std::string(Uuid::kBytes, 'n');
  if (field.name() == "host") return fmt::format("10.0.0.{}", random.below(5));
  if (field.name() == "id") return std::string(Id::kBytes, static_cast<char>(random.below(256)));
  return field.name();
}

/// Small, or of an arc: inodes and sessions have the arc in their top bits.
std::uint64_t number_for(Runtime& random) {
  const auto small = 1 + random.below(40);
  return random.below(2) == 0 ? small : random.below(32) << 59U | small;
}
}  // namespace

void fill_at_random(google::protobuf::Message& message, Runtime& random, int depth) {
  const auto* reflection = message.GetReflection();
  const auto* type = message.GetDescriptor();
  for (int i = 0; i < type->field_count(); ++i) {
    const auto* field = type->field(i);
    // Of a choice, the one that was drawn.
    const auto* choice = field->containing_oneof();
    if (choice && !field->has_optional_keyword() &&
        random.below(static_cast<std::uint64_t>(choice->field_count())) != 0 && i + 1 < type->field_count())
      continue;
    const bool many = field->is_repeated();
    switch (field->cpp_type()) {
      case FieldDescriptor::CPPTYPE_MESSAGE:
        if (depth > 0)
          fill_at_random(many ? *reflection->AddMessage(&message, field) : *reflection->MutableMessage(&message, field),
                         random, depth - 1);
        break;
      case FieldDescriptor::CPPTYPE_STRING: {
        auto text = text_for(*field, random);
        many ? reflection->AddString(&message, field, std::move(text))
             : reflection->SetString(&message, field, std::move(text));
        break;
      }
      case FieldDescriptor::CPPTYPE_UINT32: {
        const auto number = static_cast<std::uint32_t>(random.below(16));
        many ? reflection->AddUInt32(&message, field, number) : reflection->SetUInt32(&message, field, number);
        break;
      }
      case FieldDescriptor::CPPTYPE_UINT64:
        many ? reflection->AddUInt64(&message, field, number_for(random))
             : reflection->SetUInt64(&message, field, number_for(random));
        break;
      case FieldDescriptor::CPPTYPE_BOOL:
        if (!many) reflection->SetBool(&message, field, random.below(2) == 0);
        break;
      default:
        break;
    }
  }
}

class Intruder::Sending final : public Program {
 public:
  Sending(Intruder& intruder, Runtime& runtime, Transport& transport)
      : intruder_(intruder), runtime_(runtime), transport_(transport), tasks_(runtime) {}

  awaitable<void> run() override {
    const auto* kinds = wire::Request::descriptor()->FindOneofByName("kind");
    for (int next = 0;; ++next) {
      co_await runtime_.sleep(runtime_.jitter(kBetween));
      const auto nodes = intruder_.ring_.endpoints();
      if (nodes.empty()) continue;
      Request request;
      const auto* kind = kinds->field(next % kinds->field_count());
      fill_at_random(*request.header.GetReflection()->MutableMessage(&request.header, kind), runtime_, kDepth);
      if (request.header.has_put_block()) request.payload = Bytes::take("harm");
      tasks_.spawn("ask", ask(nodes[runtime_.below(nodes.size())], std::move(request)));
    }
  }
  awaitable<void> stop() override {
    tasks_.stop();
    co_await tasks_.join();
  }

 private:
  awaitable<void> ask(Endpoint node, Request request) {
    const auto asked = request.header;
    const auto sent = intruder_.ring_.world().now();
    const auto reply = co_await transport_.call(std::move(node), std::move(request), kAnswerTime);
    intruder_.judge(asked, sent, reply);
  }

  Intruder& intruder_;
  Runtime& runtime_;
  Transport& transport_;
  TaskGroup tasks_;
};

Intruder::Intruder(RingWorld& ring, Sender sender)
    : ring_(ring), host_(ring.world().add_host({.program = [this](Runtime& runtime, Transport& transport) {
        return std::make_unique<Sending>(*this, runtime, transport);
      }})) {
  host_.set_sender(std::move(sender));
  host_.start();
}

void Intruder::judge(const wire::Request& asked, Time sent, const Result<Reply>& reply) {
  if (!reply) return;
  const bool refused = reply->header.error() == static_cast<std::uint32_t>(Errc::not_permitted);
  ++(refused ? refused_ : answered_);
  const bool shut_out = refused_from_ && sent >= *refused_from_ && !asked.has_enrol();
  if (!refused && (shut_out || needed(asked) > host_.sender().role))
    ring_.violation(fmt::format("I32: a node answers {} of a host whose role is {}{}: error {}", wire::words_of(asked),
                                name_of(host_.sender().role), shut_out ? ", and whose key was revoked" : "",
                                reply->header.error()));
}

}  // namespace chordfs

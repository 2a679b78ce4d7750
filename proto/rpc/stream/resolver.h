#pragma once
// The Resolver looks host names up, and keeps the last answer for each. Only the first lookup of a name is waited for
// to its end, so a slow or dead name server does not keep a program from nodes that it knows.
// Owner: TcpTransport. Thread: the Runtime's. Errors: unreachable.

#include <map>
#include <memory>
#include <string>

#include "proto/rpc/stream/connector.h"
#include "proto/rpc/transport.h"

namespace chordfs {

class Resolver {
 public:
  /// This blocks, and runs on a thread of its own. The ports of its addresses do not matter.
  using LookUp = std::function<Result<Addresses>(const std::string& host)>;
  static Result<Addresses> ask_system(const std::string& host);

  explicit Resolver(Runtime& runtime, LookUp look_up = ask_system) : runtime_(runtime), look_up_(std::move(look_up)) {}

  awaitable<Result<Addresses>> resolve(Endpoint node);

 private:
  struct Name;

  Runtime& runtime_;
  const LookUp look_up_;
  std::map<std::string, std::shared_ptr<Name>> names_;
};

}  // namespace chordfs

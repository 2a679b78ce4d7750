#include "tools/cli/volumes/volume_protocol.h"

#include <boost/json.hpp>

#include "proto/base/text/utf8.h"
#include "proto/base/text/words.h"

namespace chordfs::cli {
namespace {

using JsonObject = boost::json::object;

std::string text_in(const JsonObject& request, std::string_view field) {
  const auto* value = request.if_contains(field);
  return value != nullptr && value->is_string() ? std::string(value->get_string()) : std::string();
}

Result<VolumeOptions> options_in(const JsonObject& request) {
  std::map<std::string, std::string> typed;
  if (const auto* options = request.if_contains("Opts"); options != nullptr && options->is_object())
    for (const auto& option : options->get_object()) typed[option.key()] = text_in(options->get_object(), option.key());
  return parse_volume_options(typed);
}

JsonObject describe_volume(const std::string& name, const std::filesystem::path& path) {
  return JsonObject{{"Name", name}, {"Mountpoint", utf8(path.string())}};
}

Result<JsonObject> carry_out_request(const VolumeStore& store, std::string_view method, const JsonObject& request) {
  if (method == "/Plugin.Activate") return JsonObject{{"Implements", boost::json::array{"VolumeDriver"}}};
  if (method == "/VolumeDriver.Capabilities") return JsonObject{{"Capabilities", JsonObject{{"Scope", "global"}}}};
  const auto name = text_in(request, "Name");
  if (method == "/VolumeDriver.Get" || method == "/VolumeDriver.Path") {
    TRY(const auto path, store.find(name));
    if (method.ends_with("Path")) return JsonObject{{"Mountpoint", utf8(path.string())}};
    return JsonObject{{"Volume", describe_volume(name, path)}};
  }
  // The end of a use must be recorded, however late.
  TRY_VOID(method == "/VolumeDriver.Unmount" ? store.check_mounted() : store.check_answers());
  JsonObject reply;
  if (method == "/VolumeDriver.Create") {
    TRY(const auto options, options_in(request));
    TRY_VOID(store.create(name, options));
  } else if (method == "/VolumeDriver.Remove") {
    TRY_VOID(store.remove(name));
  } else if (method == "/VolumeDriver.Mount") {
    TRY(const auto path, store.begin_use(name, text_in(request, "ID")));
    reply["Mountpoint"] = utf8(path.string());
  } else if (method == "/VolumeDriver.Unmount") {
    TRY_VOID(store.end_use(name, text_in(request, "ID")));
  } else if (method == "/VolumeDriver.List") {
    TRY(const auto names, store.list());
    auto& volumes = reply["Volumes"].emplace_array();
    for (const auto& one : names) volumes.emplace_back(describe_volume(one, store.directory() / one));
  } else {
    return {Errc::not_supported, "the volume plugin has no such method"};
  }
  return reply;
}

}  // namespace

VolumeReply answer_volume_request(const VolumeStore& store, std::string_view path, std::string_view body) {
  boost::system::error_code wrong;
  // Requests without arguments have no body, or "null".
  const auto request = trimmed(body).empty() ? boost::json::value() : boost::json::parse(body, wrong);
  auto reply = wrong ? Result<JsonObject>(Error{Errc::bad_message, "the request is not JSON"})
                     : carry_out_request(store, path, request.is_object() ? request.get_object() : JsonObject());
  if (reply) return {.status = 200, .body = boost::json::serialize(*reply)};
  // Podman reads the error only with a status other than 200.
  return {.status = reply.code() == Errc::not_supported ? 404U : 500U,
          .body = boost::json::serialize(JsonObject{{"Err", utf8(reply.error().context)}})};
}

}  // namespace chordfs::cli

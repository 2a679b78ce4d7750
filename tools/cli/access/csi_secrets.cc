// chordfs csi prepares a ring for the CSI driver, and a new cluster for the ring's volumes.

#include <fmt/format.h>

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include "proto/keys/key_file.h"
#include "tools/cli/access/csi_manifests.h"
#include "tools/cli/access/enrolment.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/frame/where.h"
#include "tools/cli/output/text.h"
#include "tools/tree/paths.h"

namespace chordfs::cli {

namespace {
constexpr std::uint32_t kOwnTokenSeconds = 300;

awaitable<Result<boost::json::object>> issue_secret(RingClient& client, std::string component, Role role) {
  Keyring keyring(Keyring::usual_directory());
  // After a rotation the time shows which keys are the old ones.
  auto name = fmt::format("csi-{}.{}", component, date(client.runtime().wall_now()));
  std::ranges::replace(name, ' ', 'T');
  CO_TRY(auto token, co_await issue_token(client, role, 1, kOwnTokenSeconds));
  CO_TRY(const auto enrolled,
         co_await enrol(client.runtime(), keyring, client.peers(), std::move(token), std::move(name)));
  const auto& key = enrolled.key;
  fmt::print(stderr, "issued the key {} with role {}\n", printable(key.says.name), name_of(role));
  co_return boost::json::object{
      {"apiVersion", "v1"},
      {"kind", "Secret"},
      {"metadata", boost::json::object{{"name", "chordfs-" + component}}},
      {"stringData", boost::json::object{{keyring.file_of(client.ring()).filename().string(), to_pem(key)}}}};
}

awaitable<Result<int>> print_secrets(FileSystem& files, std::string directory) {
  auto& client = dynamic_cast<RingClient&>(files.client());
  if (Keyring(Keyring::usual_directory()).find(client.ring()).code() == Errc::not_found)
    co_return Error{Errc::invalid, "the CSI driver needs a ring with keys: see chordfs secure"};
  CO_TRY_VOID(co_await make_with_parents(files, std::move(directory)));
  CO_TRY(auto controller, co_await issue_secret(client, "controller", Role::admin));
  CO_TRY(auto node, co_await issue_secret(client, "node", Role::rw));
  print_json(
      {{"apiVersion", "v1"}, {"kind", "List"}, {"items", boost::json::array{std::move(controller), std::move(node)}}});
  co_return kDone;
}
}  // namespace

void add_csi(Program& program) {
  struct Asked {
    std::string action, directory, storage_class;
  };
  auto asked = std::make_shared<Asked>();
  const auto sub = add(program,
                       {.name = "csi",
                        .what = "Prints Kubernetes manifests: the driver's keys, or the ring's volumes and claims",
                        .example = "chordfs csi secrets /k8s | kubectl apply -f -",
                        .json = ""},
                       [asked](Shared shared) {
                         const auto directory = path_of(asked->directory, shared);
                         if (asked->action == "manifests")
                           return with_client_and_files(shared, [&](RingClient& client, FileSystem& files) {
                             return print_manifests(
                                 client, files,
                                 {.directory = directory,
                                  .storage_class = asked->storage_class.empty() ? "chordfs" : asked->storage_class});
                           });
                         if (!asked->storage_class.empty())
                           return wrong_usage(shared, "--storage-class is only for manifests");
                         return with_files(shared, Opens::files,
                                           [&](FileSystem& files, Undo&) { return print_secrets(files, directory); });
                       });
  sub.option("ACTION", asked->action,
             "secrets: issue an admin key for the controller, and an rw key for the workers. "
             "manifests: print what binds the volumes and snapshots to their claims in a new cluster")
      .required()
      .one_of(std::vector<std::string>{"secrets", "manifests"});
  sub.option("DIR", asked->directory, "The directory of the ring that holds the volumes; secrets creates it")
      .required();
  sub.option("--storage-class", asked->storage_class, "The StorageClass of the manifests (default: chordfs)")
      .value_name("NAME");
}

}  // namespace chordfs::cli

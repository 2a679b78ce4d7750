#include "tools/cli/access/csi_manifests.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <charconv>
#include <set>
#include <vector>

#include "proto/base/process/mount_table.h"
#include "proto/snapshots/catalog.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/settings.h"
#include "tools/cli/access/csi_layout.h"
#include "tools/cli/frame/subcommand.h"
#include "tools/cli/output/text.h"
#include "tools/tree/paths.h"

namespace chordfs::cli {

namespace {
/// Any claim could bind a PersistentVolume that is reserved for none, and so get another user's data.
constexpr const char* kUnclaimedNamespace = "chordfs-unclaimed";
/// Kubernetes needs a size also for a volume without a quota.
constexpr std::int64_t kNominalBytes = std::int64_t{1} << 30;

/// This is a Record of tools/csi/protocol/state.proto.
struct CsiRecord {
  std::string name;
  std::int64_t written = 0;
  boost::json::value fields;

  std::string text(std::string_view pointer) const {
    boost::json::error_code missing;
    const auto* found = fields.find_pointer(pointer, missing);
    return found != nullptr && found->is_string() ? std::string(found->get_string()) : "";
  }
  boost::json::array list(std::string_view pointer) const {
    boost::json::error_code missing;
    const auto* found = fields.find_pointer(pointer, missing);
    return found != nullptr && found->is_array() ? found->get_array() : boost::json::array();
  }
};

bool is_lower_alphanumeric(char c) {
  return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9');
}

/// Kubernetes wants a DNS subdomain (RFC 1123).
bool is_object_name(std::string_view name) {
  constexpr std::size_t kObjectNameMax = 253;
  const auto fits = [](char c) { return is_lower_alphanumeric(c) || c == '-' || c == '.'; };
  return !name.empty() && name.size() <= kObjectNameMax && std::ranges::all_of(name, fits) &&
         is_lower_alphanumeric(name.front()) && is_lower_alphanumeric(name.back()) && !name.contains("..") &&
         !name.contains(".-") && !name.contains("-.");
}

std::string object_name(const CsiRecord& record) {
  for (const auto& name : {record.text("/claim/boundTo"), record.name})
    if (is_object_name(name)) return name;
  return fmt::format("chordfs-{:016x}", name_hash(record.name));
}

class Manifests {
 public:
  Manifests(RingClient& client, FileSystem& files, ManifestOptions options)
      : client_(client), files_(files), options_(std::move(options)) {}

  awaitable<Result<int>> print() {
    CO_TRY(const auto top, co_await resolve_directory(files_, options_.directory));
    // The driver follows no symbolic link.
    path_ = (co_await known_path(client_, top.ino())).value_or(normal_directory(options_.directory));
    CO_TRY(const auto used, co_await look_at(files_, {top.ino(), kVolumeRecords}));
    if (!used)
      co_return Error{Errc::not_found, fmt::format("the CSI driver has created no volume in {}: give the chart's value "
                                                   "`directory`",
                                                   printable(path_))};
    CO_TRY(const auto volumes, co_await read_records(top.ino(), kVolumeRecords));
    for (const auto& record : volumes) {
      CO_TRY(const auto volume, co_await look_at(files_, {top.ino(), record.name}));
      if (volume) add_volume(record, *volume);
    }
    CO_TRY(const auto entries, co_await read_entries(files_, top.ino()));
    std::set<std::string> recorded;
    for (const auto& record : volumes) recorded.insert(record.name);
    for (const auto& [name, attr] : entries)
      if (attr.type() == wire::FILE_DIRECTORY && !name.starts_with('.') && !recorded.contains(name))
        fmt::print(stderr, "{} is left out, because it has no record: write a static volume for it\n",
                   printable(joined(path_, name)));
    CO_TRY(const auto snapshots, co_await read_records(top.ino(), kSnapshotRecords));
    for (const auto& record : snapshots) CO_TRY_VOID(co_await add_snapshot(record));
    // JSON is YAML, and quotes every name. An object on each line is easy to filter.
    fmt::print("{{\"apiVersion\":\"v1\",\"kind\":\"List\",\"items\":[\n{}\n]}}\n", fmt::join(items_, ",\n"));
    if (!namespaces_.empty()) fmt::print(stderr, "these namespaces must exist: {}\n", fmt::join(namespaces_, " "));
    co_return exit_code_;
  }

 private:
  /// The newest comes first.
  awaitable<Result<std::vector<CsiRecord>>> read_records(Ino top, std::string folder_name) {
    std::vector<CsiRecord> records;
    CO_TRY(const auto folder, co_await look_at(files_, {top, folder_name}));
    if (!folder) co_return records;
    CO_TRY(const auto links, co_await read_entries(files_, folder->ino()));
    for (const auto& [name, link] : links) {
      const auto text = link.type() == wire::FILE_SYMLINK ? co_await files_.read_link(link.ino()) : std::string();
      if (removed_meanwhile(text.code())) continue;
      CO_TRY_VOID(text);
      boost::json::error_code malformed;
      records.push_back({.name = name, .written = link.mtime(), .fields = boost::json::parse(*text, malformed)});
      if (records.back().fields.is_object()) continue;
      fmt::print(stderr, "{} is not a record of the driver, so its claim is unknown\n",
                 printable(joined(joined(path_, folder_name), name)));
      exit_code_ = kFailed;
    }
    std::ranges::sort(records, {}, [](const CsiRecord& one) { return std::pair(-one.written, one.name); });
    co_return records;
  }

  /// Returns nothing if the claim is unknown, or a newer record has it: a retained volume outlives its claim.
  std::optional<boost::json::object> take_claim(const CsiRecord& record, const std::string& kind) {
    const auto name = record.text("/claim/name"), space = record.text("/claim/namespaceName");
    if (!is_object_name(name) || !is_object_name(space)) return std::nullopt;
    if (!claims_.insert(fmt::format("{}/{}/{}", kind, space, name)).second) {
      fmt::print(stderr, "{} was made for the {} {}/{}, which a newer one has now\n", printable(record.name), kind,
                 space, name);
      return std::nullopt;
    }
    namespaces_.insert(space);
    return boost::json::object{{"name", name}, {"namespace", space}};
  }

  void add(std::string_view version, std::string_view kind, boost::json::object metadata, boost::json::object spec) {
    items_.push_back(boost::json::serialize(boost::json::object{
        {"apiVersion", version}, {"kind", kind}, {"metadata", std::move(metadata)}, {"spec", std::move(spec)}}));
  }

  std::string handle_of(const std::string& path) const { return client_.ring().brief() + ":" + path; }

  void add_volume(const CsiRecord& record, const wire::Attr& volume) {
    const auto name = object_name(record), path = joined(path_, record.name);
    const auto claim = take_claim(record, "PersistentVolumeClaim");
    if (!claim)
      fmt::print(stderr,
                 "{} gets no claim: to use it, edit the claimRef of the PersistentVolume {}, and create that claim\n",
                 printable(path), name);
    auto modes = record.list("/claim/accessModes");
    if (modes.empty()) modes.emplace_back("ReadWriteMany");
    const auto bytes = volume.quota().bytes();
    const boost::json::object size{{"storage", quantity(bytes != 0 ? bytes : kNominalBytes)}};
    boost::json::object source{{"driver", kCsiDriverName}, {"volumeHandle", handle_of(path)}};
    if (modes.size() > 1) source["volumeAttributes"] = boost::json::object{{kWritableAttribute, "true"}};
    // Without the annotation the provisioner would not delete the volume if its policy becomes Delete.
    add("v1", "PersistentVolume",
        {{"name", name}, {"annotations", boost::json::object{{"pv.kubernetes.io/provisioned-by", kCsiDriverName}}}},
        {{"storageClassName", options_.storage_class},
         {"persistentVolumeReclaimPolicy", "Retain"},
         {"capacity", size},
         {"accessModes", modes},
         {"mountOptions", record.list("/claim/mountOptions")},
         {"claimRef", claim.value_or(boost::json::object{{"name", name}, {"namespace", kUnclaimedNamespace}})},
         {"csi", std::move(source)}});
    if (!claim) return;
    add("v1", "PersistentVolumeClaim", *claim,
        {{"storageClassName", options_.storage_class},
         {"volumeName", name},
         {"accessModes", modes},
         {"resources", boost::json::object{{"requests", size}}}});
  }

  awaitable<Result<void>> add_snapshot(CsiRecord record) {
    constexpr std::string_view kSnapshotApi = "snapshot.storage.k8s.io/v1";
    const auto digits = record.text("/sourceIno");
    Ino dir = 0;
    std::from_chars(digits.data(), digits.data() + digits.size(), dir);
    // A mirror has copied the record, but not the snapshot.
    CO_TRY(const auto exists, co_await find_snapshot(client_, dir, record.name));
    if (!exists) co_return Result<void>();
    const auto handle = handle_of(joined(joined(record.text("/source"), std::string(kSnapshotsName)), record.name));
    const auto claim = take_claim(record, "VolumeSnapshot");
    if (!claim) {
      fmt::print(stderr, "the snapshot {} is left out: to use it, write a VolumeSnapshotContent with this handle\n",
                 printable(handle));
      co_return Result<void>();
    }
    const auto name = object_name(record);
    add(kSnapshotApi, "VolumeSnapshotContent", {{"name", name}},
        {{"driver", kCsiDriverName},
         {"deletionPolicy", "Retain"},
         {"source", boost::json::object{{"snapshotHandle", handle}}},
         {"volumeSnapshotRef", *claim}});
    add(kSnapshotApi, "VolumeSnapshot", *claim, {{"source", boost::json::object{{"volumeSnapshotContentName", name}}}});
    co_return Result<void>();
  }

  /// "10Gi"
  static std::string quantity(std::int64_t number) {
    std::string_view unit;
    for (const auto* larger : {"Ki", "Mi", "Gi", "Ti", "Pi"}) {
      if (number % 1024 != 0) break;
      number /= 1024;
      unit = larger;
    }
    return fmt::format("{}{}", number, unit);
  }

  RingClient& client_;
  FileSystem& files_;
  const ManifestOptions options_;
  std::string path_;
  std::vector<std::string> items_;
  std::set<std::string> claims_, namespaces_;
  int exit_code_ = kDone;
};
}  // namespace

awaitable<Result<int>> print_manifests(RingClient& client, FileSystem& files, ManifestOptions options) {
  Manifests manifests(client, files, std::move(options));
  co_return co_await manifests.print();
}

}  // namespace chordfs::cli

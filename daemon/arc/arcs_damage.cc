// Arcs: replicas that are found damaged (DESIGN.md, "Damaged metadata").
#include <fmt/format.h>

#include <utility>

#include "daemon/arc/arcs.h"
#include "proto/base/reached.h"
#include "proto/base/text/printable.h"

namespace chordfs {

namespace {
constexpr Duration kDamageShownFor = std::chrono::hours(24);
}

void Arcs::report_damage(std::string what) {
  latest_damage_ = printable(what);
  latest_damage_at_ = runtime_.now();
  ++damages_found_;
  news_log_.warn(latest_damage_ + ". See \"Damaged metadata\" in the manual");
}

void Arcs::mark_damaged(const ArcPtr& arc, const Error& why) {
  if (!arc->raft || arc->replacing || arc->raft->damaged()) return;
  REACHED("replica is found damaged");
  report_damage(fmt::format("the replica of arc {} was found damaged: {}", arc->number, why.context));
  arc->raft->set_damaged(true);
  touch(arc);
}

void Arcs::mark_broken(const ArcPtr& arc, const Error& why) {
  if (!arc->raft || arc->replacing) return;
  mark_damaged(arc, why);
  arc->broken = Error{
      Errc::corrupt,
      fmt::format("arc {} has no sound replica that could lead it: {}. See chordfs doctor", arc->number, why.context)};
  fail_waiting(*arc, {Errc::timed_out, fmt::format("the leader of arc {} cannot apply the request", arc->number)});
  arc->changed.notify_all();
}

Error Arcs::read_failed(const ArcPtr& arc, Error error) {
  if (error.code == Errc::corrupt) mark_damaged(arc, error);
  const bool is_final =
      error.code == Errc::cancelled || (error.code == Errc::corrupt && arc->leads() && !arc->raft->is_abdicating());
  if (!is_final) error.code = Errc::busy;
  return error;
}

void Arcs::add_damage(wire::MetadataDamage& damage) const {
  for (const auto& [number, arc] : arcs_)
    if (arc->raft && (arc->raft->damaged() || arc->broken)) damage.set_replicas(damage.replicas() + 1);
  damage.set_found(damages_found_);
  if (damage.replicas() > 0 || damage.store() || runtime_.now() < latest_damage_at_ + kDamageShownFor)
    damage.set_latest(latest_damage_);
}

}  // namespace chordfs

#include "tools/mirror/states.h"

#include <algorithm>
#include <string>
#include <utility>
#include <variant>

#include "proto/wire/mirrors.h"

namespace chordfs::mirror {

namespace {
struct Refusal {
  Errc code;
  std::string_view why;
};

constexpr Refusal kNoMirror{Errc::not_found, "it is not a mirror of another ring: see chordfs mirror status"};
constexpr Refusal kWritable{Errc::not_found,
                            "it is not a mirror of another ring, and is writable already: see chordfs mirror status"};
constexpr Refusal kNoPrimary{Errc::not_found,
                             "no other ring mirrors this directory: see chordfs mirror status. If this ring has lost "
                             "track of its secondary, use --force"};
constexpr Refusal kNoHold{Errc::not_found, "it holds no snapshot for another ring: see chordfs mirror status"};
constexpr Refusal kReadOnly{Errc::exists, "it is a secondary, and so read-only already"};
constexpr Refusal kDemoted{
    Errc::not_permitted,
    "it is demoted, and its secondary may be the primary by now: mirror that with chordfs mirror "
    "add. To undo the demotion instead, use chordfs mirror promote --force"};

using Row = std::array<std::variant<State, Refusal>, kStateNames.size()>;
using enum State;

constexpr Row kOnlySecondary{kNoMirror, kNoMirror, kNoMirror, kNoMirror, secondary, kNoMirror};
// clang-format off
constexpr std::array<Row, kCommandNames.size()> kTransitions{
    //  ordinary    primary    demoting   demoted    secondary  promoting
    Row{secondary,  secondary, secondary, secondary, secondary, secondary},  // add
    kOnlySecondary,                                                          // set
    kOnlySecondary,                                                          // sync
    kOnlySecondary,                                                          // pause
    kOnlySecondary,                                                          // resume
    kOnlySecondary,                                                          // verify
    Row{kNoPrimary, demoted,   demoted,   demoted,   kReadOnly, demoted},    // demote
    Row{demoted,    demoted,   demoted,   demoted,   kReadOnly, demoted},    // demote --force
    Row{kWritable,  kWritable, kDemoted,  kDemoted,  primary,   primary},    // promote
    Row{kWritable,  kWritable, primary,   primary,   primary,   primary},    // promote --force
    Row{kNoMirror,  kNoMirror, kNoMirror, kNoMirror, ordinary,  ordinary},   // rm
    Row{kNoHold,    primary,   demoting,  demoted,   secondary, promoting},  // release
};
// clang-format on
}  // namespace

State state_of(const wire::RingSettings& settings, std::uint64_t dir) {
  const auto* mirror = find_mirror(settings, dir);
  if (mirror == nullptr)
    return std::ranges::any_of(settings.holds(), [dir](const auto& hold) { return hold.snapshot().dir() == dir; })
               ? State::primary
               : State::ordinary;
  switch (mirror->state()) {
    case wire::Mirror::DEMOTED:
      return State::demoted;
    case wire::Mirror::SECONDARY:
      return State::secondary;
    case wire::Mirror::PROMOTING:
      return State::promoting;
    default:
      return State::demoting;
  }
}

Result<State> transition(State from, Command command) {
  const auto& cell = kTransitions.at(std::to_underlying(command)).at(std::to_underlying(from));
  if (const auto* refusal = std::get_if<Refusal>(&cell)) return Error{refusal->code, std::string(refusal->why)};
  return std::get<State>(cell);
}

Result<void> check_allowed(const wire::RingSettings& settings, std::uint64_t dir, Command command) {
  TRY_VOID(transition(state_of(settings, dir), command));
  return {};
}

}  // namespace chordfs::mirror

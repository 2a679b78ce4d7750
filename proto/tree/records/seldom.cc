#include "proto/tree/records/seldom.h"

#include "proto/tree/records/state.h"

namespace chordfs::tree {

bool SeldomRecords::has_none_like(std::string_view key) const {
  const auto which = key.empty() ? std::string_view::npos : kLetters.find(key.front());
  if (which == std::string_view::npos) return false;
  auto& letter = letters_[which];
  if (++letter.questions == kQuestionsFirst) letter.none = !has_any(below_, std::string(1, key.front()));
  return letter.none;
}

std::optional<std::string> SeldomRecords::get(std::string_view key) const {
  return has_none_like(key) ? std::nullopt : below_.get(key);
}

void SeldomRecords::scan(std::string_view from, std::string_view to,
                         const std::function<bool(std::string_view, std::string_view)>& visit) const {
  if (from.substr(0, 1) != to.substr(0, 1) || !has_none_like(from)) below_.scan(from, to, visit);
}

}  // namespace chordfs::tree

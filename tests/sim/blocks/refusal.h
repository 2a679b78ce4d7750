#pragma once
// While a Refusal lives, the chosen requests get an error for an answer.

#include <functional>
#include <utility>

#include "tests/sim/promises/bed.h"

namespace chordfs {

class Refusal {
 public:
  using Choice = std::function<bool(const wire::Request&)>;

  Refusal(Bed& bed, Choice is_chosen, Errc code = Errc::io_error) : network_(bed.network()) {
    network_.options().refuse = [this, is_chosen = std::move(is_chosen), code](const SimHost&,
                                                                               const Request& request) -> Result<void> {
      if (!is_chosen(request.header)) return {};
      has_refused_ = true;
      return {code, "injected"};
    };
  }
  ~Refusal() {
    network_.options().refuse = nullptr;
    EXPECT_TRUE(has_refused_) << "no such request was sent";
  }
  Refusal(const Refusal&) = delete;

  static bool asks_for_garbage(const wire::Request& request) { return request.query().query().has_find_garbage(); }

 private:
  SimNetwork& network_;
  bool has_refused_ = false;
};

}  // namespace chordfs

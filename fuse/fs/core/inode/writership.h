#pragma once
// Writership: whether this mount is a file's writer (proto/GLOSSARY.md), and so may keep what its programs write until
// another mount asks for the file. Pure: what the arc says, and what time it is, comes from Core and Coherence.
// Owner: InodeState. Thread: the Runtime's.

#include <cstdint>
#include <optional>
#include <utility>

namespace chordfs::fs {

class Writership {
 public:
  /// The arc has named the file's writer. `since`: if that is this mount, the file's version when it became the writer.
  /// `lease`: the stamp of the lease under which this mount hears when another one wants the file; 0: it might not
  /// hear.
  void named(std::optional<std::uint64_t> since, std::uint64_t lease) {
    since_ = since.value_or(0);
    lease_ = since && recalls_ == 0 ? lease : 0;
  }
  /// The version as of which this mount is the writer; 0: it is not, or does not know.
  std::uint64_t since() const { return since_; }
  /// This mount is no longer the writer. Returns since(), with which the arc can be told.
  std::uint64_t end() { return std::exchange(since_, 0); }

  /// What is written from now on is committed before programs are told that it is written.
  void stop_keeping() { lease_ = 0; }
  /// The stamp of the lease under which writes may be kept here. 0: they may not.
  std::uint64_t lease() const { return lease_; }

  /// Another mount asks for the file. Nothing more is kept until what there is was given back.
  void recalled() {
    stop_keeping();
    ++recalls_;
  }
  void given_back() { --recalls_; }
  bool is_recalled() const { return recalls_ > 0; }

  /// What is unsent was written in this session, which has expired.
  void written_in(std::uint64_t session) { former_ = former_ != 0 ? former_ : session; }
  /// That session; 0: the present one has committed since, or nothing was unsent.
  std::uint64_t former() const { return former_; }
  void nothing_unsent() { former_ = 0; }

  void committed() {
    committed_ = true;
    former_ = 0;
  }
  /// Whether a commit asks that this mount becomes, or stays, the writer. The first commit does not: many programs
  /// write once and close, and the arc would have to ask this mount before others could read the file.
  bool may_go_on() const { return (committed_ || since_ != 0) && recalls_ == 0; }

 private:
  std::uint64_t since_ = 0;
  std::uint64_t lease_ = 0;
  std::uint64_t former_ = 0;
  int recalls_ = 0;         ///< That are being answered.
  bool committed_ = false;  ///< Since the file was opened here.
};

}  // namespace chordfs::fs

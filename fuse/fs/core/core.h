#pragma once
// Core: what all parts of one FileSystem share: the client, the session, the table of open inodes, planning hints, the
// account of unsent bytes, background work.
//
// Owner: FileSystem. Thread: the Runtime's. Lives as long as any operation is under way.
// Sessions: when the client's session has expired, a new one is opened at once, so that other work goes on. Unsent
// data is committed in the new one, unless others have written the file since. Locks are lost, and with them all that
// is unsent. Every handle that was open on a file that lost something fails from there on: otherwise its
// program would believe that its data is safe.

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "fuse/fs/cache/answers.h"
#include "fuse/fs/cache/believed.h"
#include "fuse/fs/cache/cache_sizes.h"
#include "fuse/fs/cache/lookups.h"
#include "fuse/fs/cache/names.h"
#include "fuse/fs/cache/partitions.h"
#include "fuse/fs/cache/snapshots.h"
#include "fuse/fs/core/inode_state.h"
#include "fuse/fs/core/journal.h"
#include "fuse/fs/handoff/outcomes.h"
#include "fuse/fs/handoff/session_memo.h"
#include "proto/base/lru.h"
#include "proto/base/task.h"

namespace chordfs::fs {

/// How often a change is planned anew because what it was planned from is no longer so.
inline constexpr int kPlansMax = 8;
/// The kernel asks for a file's access control list right after it has looked up the name. For so long the mount
/// answers from the lookup that there is none.
inline constexpr Duration kNoAclFor = 50ms;
inline constexpr std::size_t kNoAclsMax = 4096;
inline constexpr std::size_t kAccessedMax = 20'000;

/// What new objects take from the directory that they are made in.
struct DirectoryTraits {
  std::uint32_t mode = 0;
  std::uint32_t gid = 0;
  std::string default_acl;  ///< Empty: none.
  std::uint32_t flags = 0;
};

enum class GetInode { plain, opens, with_xattrs };

class Core {
 public:
  Core(Client& ring_client, CacheSizes cache_sizes, Memos& mount_memos);
  Core(const Core&) = delete;

  Client& client;
  const CacheSizes sizes;
  Memos& memos;
  Outcomes outcomes{memos};
  TaskGroup tasks;
  std::map<Ino, std::shared_ptr<InodeState>> inodes;  ///< Those with a handle.
  Names names;
  Partitions partitions;
  Owned owned;
  Answers answers;
  Believed believed{client, answers};
  Lookups lookups;
  Snapshots snapshots{client, memos, sizes.answer_bytes};
  Lru<Ino, DirectoryTraits> directories;
  Lru<Ino, std::uint64_t> closed_versions;        ///< Of the kernel's pages of files that are no longer open.
  Lru<Ino, std::int64_t> accessed{kAccessedMax};  ///< When programs here last read an inode.
  std::uint64_t session = 0;                      ///< Counts the sessions of this mount.
  std::uint64_t unsent_bytes = 0;
  std::uint64_t written_memo_bytes = 0;
  Signal unsent_changed;
  std::function<void(Ino)> pages_are_old = [](Ino) {};  ///< Has the kernel drop its pages of a file.
  /// Returns when the kernel has written back and dropped its pages of a file. It is empty where there is no kernel.
  std::function<awaitable<void>(Ino)> drop_pages;
  std::function<void()> last_call = [] {};  ///< Of the journal: see its Hooks.
  std::size_t lock_owners = 0;              ///< How many owners may have locks, of all files.
  /// The directories that this mount makes are its own, until somebody else asks for them (cache/owned.h).
  bool owns_directories = false;

  Runtime& runtime() { return client.runtime(); }
  std::shared_ptr<InodeState> find_inode(Ino ino);

  awaitable<Result<void>> open_session(std::string name);
  /// Instead of that: goes on with the session and the journal of an earlier process.
  void resume_session(std::string name);
  /// A change by this mount: as Client::transact, and in a new session if the present one has expired.
  awaitable<Result<wire::Answer>> transact(wire::Transaction transaction, Ino opened = 0, Purpose purpose = {});
  /// The same for data: never in another session than the one it was written in.
  awaitable<Result<wire::Answer>> transact_data(wire::Transaction transaction, Purpose purpose = {});
  /// Before anything that is done under a lock: if this process was stopped for long, the lock may be another's by now.
  awaitable<Result<void>> confirm_locks();
  /// Opens a new session if the present one has expired. Costs nothing while it is renewed in time.
  awaitable<Result<void>> confirm_session();
  /// `counted`: a value of `session`.
  bool has_expired(std::uint64_t counted) const { return lost_ != 0 && counted <= lost_; }
  /// The transaction with this purpose has happened.
  void settle(const Purpose& purpose, memo::Outcome::Kind how);
  /// One step on one inode.
  awaitable<Result<wire::Answer>> transact_step(wire::Step step, Ino ino, Purpose purpose = {});

  /// After a refusal for a full disk at `since`: waits for a moment if the trash is making room. False: it is not.
  awaitable<bool> wait_for_trash(Time since);

  /// What this mount knows without asking; nothing: ask().
  std::optional<Result<wire::QueryAnswer>> known(const wire::Query& query);
  /// A question about this inode, or about a directory's entries, at its arc.
  awaitable<Result<wire::QueryAnswer>> ask(Ino ino, wire::Query query);
  awaitable<Result<wire::QueryAnswer>> get_inode(Ino ino, GetInode how);
  awaitable<Result<wire::Attr>> get_attr(Ino ino);
  /// Of a file that an earlier process has opened, this one knows no attributes until it has asked for them.
  bool lacks_attr(const InodeState& inode) const { return memos.generation() > 0 && inode.attr.version() == 0; }
  /// Of a directory, if it is known here; otherwise 0.
  Ino parent_of(Ino dir);

  // ---- Directories that this mount owns (core/names_behind.cc) ----

  /// This mount has just made the directory. When something is made in it, it becomes this mount's own.
  void made(wire::Inode directory);
  awaitable<void> own(Ino dir);
  /// Somebody else asks for it. True: flush_journal() must follow.
  bool give_up(Ino ino);
  /// An earlier process has left changes that are not sent yet. They may be about anything that others ask for.
  bool has_inherited_names() const { return journal_.has_inherited(); }
  /// Waits until the arcs have the changes of the earlier process, and fails if any was lost.
  awaitable<Result<void>> inherited_names_committed() { return journal_.inherited_committed(); }
  /// Returns all delegations and flushes the journal, before the session ends. An error says what is lost.
  awaitable<Result<void>> flush_for_unmount();
  /// Returns once the arcs have all changes that programs were told of. An arc without a majority is waited for only if
  /// it is that of this inode, or is `needed`. Lost changes do not count: their programs are told separately.
  awaitable<Result<void>> flush_journal(Ino ino) { return journal_.flush({client.arc_of_ino(ino)}); }
  awaitable<Result<void>> flush_journal(Journal::ArcSet needed = {}) { return journal_.flush(std::move(needed)); }
  /// Does the same for a program that syncs this inode, and reports what was lost of it.
  awaitable<Result<void>> sync_journal(Ino ino) { return journal_.sync(ino); }

  void saw(const wire::Attr& attr);
  /// The moment before a request: recalls that come after it count.
  struct Asking {
    Answers::Asked clock = 0;
    Time at{};
  };
  Asking asking();
  /// Learns from the answer to a change by this mount which mount is the file's writer. `asked`: asking(), called
  /// before the change was sent.
  void note_writer(InodeState& inode, const wire::Attr& attr, Asking asked);
  /// A write may be acknowledged before it is committed.
  bool may_write_behind(const InodeState& inode);
  /// Seen just now, and without an access control list.
  bool without_acl(Ino ino);
  /// Attributes after a change by this mount: it does not make the kernel's pages wrong.
  void changed(const wire::Attr& attr);
  void changed(const wire::Answer& answer);
  wire::Attr shown(const wire::Attr& attr);
  /// A piece of the inode's map at its present version; it may be forgotten at any time.
  void remember(InodeState& inode, std::uint64_t index, std::shared_ptr<const MapPiece> piece);

  /// Call after every change of the inode's unsent bytes.
  void count_unsent(InodeState& state);
  /// Some of what was written to the file is gone: the next process has to report that, too.
  void note_loss(InodeState& state, const Error& why);
  /// All that is unsent of the file is gone, and its handles fail if they are from this session or an earlier one.
  void fail_handles(InodeState& state, std::uint64_t up_to_session, std::string_view why);

 private:
  /// session_closed: also if the session was replaced while the change waited for its turn.
  awaitable<Result<wire::Answer>> change(const wire::Transaction& transaction, Ino opened, Purpose purpose);
  /// To the arcs, with a memo until they have answered.
  awaitable<Result<wire::Answer>> send(const wire::Transaction& transaction, Ino opened, Purpose purpose);
  /// Asks the arc whether all that is owned there still is. overtaken: it is not, and was given up.
  awaitable<Result<void>> check_owned(ArcNumber arc);
  /// Directories that were there before (core/taking_over.cc): one from which names go becomes this mount's own, and
  /// files whose names go are reserved.
  awaitable<void> prepare(const wire::Transaction& wanted);
  awaitable<void> take_over(Ino dir, const std::string& name);
  awaitable<void> reserve(Ino dir, const std::string& name);
  awaitable<void> own_empty(Ino dir);
  struct Filled;
  /// `taken`: the directory becomes this mount's own at the same time.
  awaitable<void> reserve(Ino dir, std::vector<Ino> inos, std::optional<Filled> taken);
  awaitable<std::optional<Result<wire::QueryAnswer>>> ask_owned(const wire::Query& query);
  /// Confirms the delegations in this arc if its lease had run out and another was granted since.
  awaitable<void> keep_owned(ArcNumber arc);
  bool is_owning(const wire::Transaction& transaction) const;
  bool changes_snapshot(const wire::Transaction& transaction) const;
  /// Does it here, if it is about nothing but what is owned.
  awaitable<std::optional<Result<wire::Answer>>> change_owned(const wire::Transaction& wanted, Purpose purpose);
  /// Before an arc does it: all that happened before is there, and nothing that it is about is owned.
  /// `later`: gets what the arc is to be told after that.
  awaitable<Result<void>> give_up_concerned(const wire::Transaction& transaction, Owned::GivenUp& later);
  void give_up(Owned::GivenUp given_up);
  /// What is owned is told later; but where there is no room, a program has to hear that at once.
  void own_nothing_for_now();
  void lose_names(const Journal::Loss& loss);
  /// A program that has closed a file does not hear that its contents were lost, and may go on to rename it over the
  /// good one. That fails, once.
  Result<void> check_replacing(const wire::Transaction& transaction);
  /// Owns nothing any more, without a word to the arcs.
  void forget_owned();
  /// A transaction of several arcs cannot change a directory that has an owner, not even for that owner. So this ends
  /// ownerships that the mount has forgotten.
  awaitable<void> end_forgotten(const wire::Transaction& transaction);
  ArcNumber arc_of(Ino ino, const wire::Query& query);
  bool tells_of_change_since(const wire::QueryAnswer& answer, Journal::Position sent) const;
  /// `expired`: the value of `session` when the call that failed was begun.
  awaitable<Result<void>> replace_session(std::uint64_t expired);

  /// Owns the pieces of all inodes' maps. Those that are out of date go when their room is needed.
  Lru<std::pair<Ino, std::uint64_t>, std::shared_ptr<const MapPiece>> maps_;
  Lru<Ino, Time> no_acls_{kNoAclsMax};  ///< When the inode was seen without a list.
  static constexpr std::size_t kIncompleteMax = 100'000;
  Lru<Ino, Nothing> incomplete_{kIncompleteMax};  ///< Files of which contents were lost.
  static constexpr std::size_t kMadeMax = 1000;
  Lru<Ino, wire::Inode> made_{kMadeMax};  ///< Directories, as they were made.
  /// How many names this mount took from a directory that is not its own, and from when on it may take that over.
  struct Removals {
    std::uint64_t count = 0;
    Time from{};
  };
  Lru<Ino, Removals> removals_{kMadeMax};
  /// These inodes are becoming this mount's own: while it lives, whatever else the mount wants to do with them waits.
  class Becoming {
   public:
    Becoming(Core& core, std::vector<Ino> inos) : core_(core), inos_(std::move(inos)) {
      core_.owning_.insert(inos_.begin(), inos_.end());
    }
    ~Becoming() {
      for (auto ino : inos_) core_.owning_.erase(core_.owning_.find(ino));
      core_.changed_.notify_all();
    }
    Becoming(const Becoming&) = delete;

   private:
    Core& core_;
    const std::vector<Ino> inos_;
  };
  std::multiset<Ino> owning_;    ///< What is just becoming so.
  std::multiset<Ino> changing_;  ///< Inodes that arcs are just changing for this mount.
  Signal changed_;               ///< Of both.
  std::map<ArcNumber, Semaphore> keeping_;
  Time owns_from_{};           ///< Until then nothing new is owned.
  bool forgot_owned_ = false;  ///< Arcs may take this session for the owner of more than it knows.
  SessionMemo session_memo_{memos, client};
  Journal journal_;
  std::uint64_t journal_losses_ = 0;  ///< Programs have lost changes so often.
  std::string name_;
  Semaphore asking_trash_{1};
  std::optional<std::pair<Time, bool>> trash_gives_way_;  ///< When nodes were last asked, and what they said.
  Semaphore replacing_{1};
  std::uint64_t lost_ = 0;  ///< The last session whose unsent data has been given up.
};

/// The attributes of this inode in an answer, if they are there.
const wire::Attr* attr_in(const wire::Answer& answer, Ino ino);
/// A transaction of one step on this inode.
wire::Transaction transaction_of(const Client& client, Ino ino, wire::Step step);
/// One for each arc, or more where it has more than kStepsPerPartMax steps.
std::vector<wire::Transaction> transactions_of(std::map<ArcNumber, std::vector<wire::Step>> steps);

}  // namespace chordfs::fs

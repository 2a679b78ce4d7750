#include "proto/wire/steps.h"

#include "proto/wire/limits.h"

namespace chordfs {

std::uint64_t changed_inode(const wire::Step& step) {
  switch (step.kind_case()) {
    case wire::Step::kInsert:
      return step.insert().dir();
    case wire::Step::kRemove:
      return step.remove().dir();
    case wire::Step::kCreate:
      return step.create().inode().attr().ino();
    case wire::Step::kLink:
      return step.link().ino();
    case wire::Step::kUnlink:
      return step.unlink().ino();
    case wire::Step::kMoved:
      return step.moved().ino();
    case wire::Step::kSetAttr:
      return step.set_attr().ino();
    case wire::Step::kCommit:
      return step.commit().ino();
    case wire::Step::kSetXattr:
      return step.set_xattr().ino();
    case wire::Step::kRemoveXattr:
      return step.remove_xattr().ino();
    case wire::Step::kAllocate:
      return step.allocate().ino();
    case wire::Step::kPartitionDirectory:
      return step.partition_directory().dir();
    case wire::Step::kSplitPartition:
      return step.split_partition().dir();
    case wire::Step::kTakePartition:
      return step.take_partition().dir();
    case wire::Step::kNotePartition:
      return step.note_partition().dir();
    case wire::Step::kRemovePartition:
      return step.remove_partition().dir();
    case wire::Step::kFlagPartition:
      return step.flag_partition().dir();
    case wire::Step::kOwn:
      return step.own().dir();
    case wire::Step::kReserve:
      return step.reserve().ino();
    case wire::Step::kSetQuota:
      return step.set_quota().dir();
    case wire::Step::kSetClass:
      return step.set_class().ino();
    case wire::Step::kMarkDirectory:
      return step.mark_directory().dir();
    case wire::Step::kSetLock:
      return step.set_lock().wants_delegation() ? step.set_lock().ino() : 0;
    case wire::Step::kHoldEntry:
    case wire::Step::kNameInode:
    case wire::Step::kForgetRemoval:
    case wire::Step::kSetCeiling:
    case wire::Step::kEndWriting:
    case wire::Step::kAccessed:
    case wire::Step::kDirmove:
    case wire::Step::KIND_NOT_SET:
      break;
  }
  return 0;
}

std::uint64_t touched_inode(const wire::Step& step) {
  if (step.has_end_writing()) return step.end_writing().ino();
  return step.has_accessed() ? step.accessed().ino() : changed_inode(step);
}

std::uint64_t fenced_inode(const wire::Step& step) {
  if (step.has_set_lock()) return step.set_lock().ino();
  return step.has_commit() || step.has_allocate() || step.set_attr().has_size() ? changed_inode(step) : 0;
}

std::uint64_t directory_of(const wire::Step& step) {
  return step.has_insert() || step.has_remove() ? changed_inode(step) : 0;
}

bool is_alone(const wire::Transaction& transaction) {
  return transaction.parts_size() == 1 && transaction.moved() == 0;
}

std::map<std::uint64_t, std::uint64_t> directory_moves(const wire::Transaction& transaction) {
  if (transaction.moved() == 0) return {};
  std::map<std::uint64_t, std::uint64_t> moves{{transaction.moved(), transaction.new_parent()}};
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps())
      if (step.moved().parent() != 0) moves.emplace(step.moved().ino(), step.moved().parent());
  return moves;
}

wire::Step& step_in(wire::Transaction& transaction, ArcNumber arc) {
  for (auto& part : *transaction.mutable_parts())
    if (part.arc() == arc) return *part.add_steps();
  auto& part = *transaction.add_parts();
  part.set_arc(arc);
  return *part.add_steps();
}

wire::NamePlace name_place(std::uint64_t dir, std::uint64_t hash) {
  wire::NamePlace place;
  place.set_dir(dir);
  place.set_hash(hash);
  return place;
}

wire::Step end_of_writing(std::uint64_t ino, std::uint64_t writer, std::uint64_t written_as) {
  wire::Step step;
  auto& end = *step.mutable_end_writing();
  end.set_ino(ino);
  end.set_writer(writer);
  end.set_written_as(written_as);
  return step;
}

void add_loose_extents(wire::Commit& commit, std::uint64_t offset, std::string_view bytes) {
  while (!bytes.empty()) {
    auto* last =
        commit.extents_size() > static_cast<int>(commit.copies()) ? &*commit.mutable_extents()->rbegin() : nullptr;
    if (last == nullptr || !last->block().empty() || last->offset() + last->length() != offset ||
        last->length() == kLooseExtentBytesMax) {
      last = commit.add_extents();
      last->set_offset(offset);
    }
    const auto part = bytes.substr(0, kLooseExtentBytesMax - last->length());
    last->mutable_data()->append(part);
    last->set_length(last->data().size());
    offset += part.size();
    bytes.remove_prefix(part.size());
  }
}

wire::Removal::State state_in_trash(const wire::Inode& inode) {
  const auto& attr = inode.attr();
  wire::Removal::State state;
  state.set_is_restorable(attr.nlink() == 0 ? inode.kept_since() != 0 : attr.type() != wire::FILE_DIRECTORY);
  state.set_size(attr.size());
  state.set_born(attr.born());
  return state;
}

}  // namespace chordfs

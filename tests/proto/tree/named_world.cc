#include "tests/proto/tree/named_world.h"

namespace chordfs::tree_test {

wire::NamePlace place_of(std::uint64_t dir, std::string_view name) {
  wire::NamePlace place;
  place.set_dir(dir);
  place.set_hash(name_hash(name));
  return place;
}

void NamedWorld::both(std::uint64_t dir, const wire::Step& of_entry, std::uint64_t ino, const wire::Step& of_inode) {
  world_.now += 10;
  if (world_.arc_of(dir) == world_.arc_of(ino)) {
    ASSERT_EQ(error_of(world_.execute(world_.arc_of(dir), {of_entry, of_inode})), Errc::ok);
  } else {
    ASSERT_EQ(error_of(world_.execute(world_.arc_of(ino), {of_inode})), Errc::ok);
    ASSERT_EQ(error_of(world_.execute(world_.arc_of(dir), {of_entry})), Errc::ok);
  }
}

std::uint64_t NamedWorld::make(std::uint32_t arc, std::uint64_t dir, const std::string& name, wire::FileType type) {
  const auto ino = world_.ino(arc, ++made_);
  auto step = create(ino, type);
  if (type == wire::FILE_DIRECTORY) step.mutable_create()->mutable_inode()->mutable_attr()->set_parent(dir);
  *step.mutable_create()->mutable_place() = place_of(dir, name);
  both(dir, insert(dir, name, ino, type), ino, step);
  return ino;
}

void NamedWorld::grow(std::uint64_t ino, std::uint64_t offset, std::uint64_t block_number) {
  const auto step = write_extents(ino, {extent(offset, kMegabyte, block_number)});
  ASSERT_EQ(error_of(world_.execute(world_.arc_of(ino), {step})), Errc::ok);
}

void NamedWorld::add_link(std::uint64_t ino, std::uint64_t dir, const std::string& name, bool revives) {
  auto step = link(ino);
  *step.mutable_link()->mutable_place() = place_of(dir, name);
  step.mutable_link()->set_revives(revives);
  both(dir, insert(dir, name, ino, world_.attr(ino).type()), ino, step);
}

void NamedWorld::remove_name(std::uint64_t dir, const std::string& name) {
  const auto ino = world_.lookup(dir, name).entry().ino();
  auto of_entry = remove(dir, name, ino);
  of_entry.mutable_remove()->mutable_kept()->set_uid(7);
  auto of_inode = unlink(ino);
  *of_inode.mutable_unlink()->mutable_place() = place_of(dir, name);
  of_inode.mutable_unlink()->set_kept(true);
  both(dir, of_entry, ino, of_inode);
}

void NamedWorld::move(std::uint64_t from, const std::string& name, std::uint64_t to) {
  const auto ino = world_.lookup(from, name).entry().ino();
  const auto type = world_.attr(ino).type();
  auto step = moved(ino, type == wire::FILE_DIRECTORY ? to : 0);
  *step.mutable_moved()->mutable_from() = place_of(from, name);
  *step.mutable_moved()->mutable_to() = place_of(to, name);
  ASSERT_EQ(error_of(world_.execute(world_.arc_of(from), {remove(from, name, ino)})), Errc::ok);
  both(to, insert(to, name, ino, type), ino, step);
}

std::vector<wire::SumNote> NamedWorld::settle() {
  std::vector<wire::SumNote> notes;
  const auto apply = [&](std::uint32_t arc, const wire::Operation& operation) {
    const auto answer = world_.apply(arc, operation);
    EXPECT_EQ(error_of(answer), Errc::ok);
    notes.insert(notes.end(), answer.notes().begin(), answer.notes().end());
  };
  wire::Operation carry;
  carry.mutable_carry()->set_after(0);
  for (std::uint32_t arc = 0; arc < world_.arc_count(); ++arc) apply(arc, carry);
  for (std::size_t next = 0; next < notes.size(); ++next) {  // NOLINT(modernize-loop-convert): the list grows
    wire::Operation operation;
    *operation.mutable_note_sums()->add_notes() = notes[next];
    const auto arc = world_.arc_of(notes[next].dir());
    apply(arc, operation);
    world_.apply(arc, operation);
  }
  return notes;
}

std::pair<std::uint64_t, std::uint64_t> NamedWorld::sum(std::uint64_t dir) {
  settle();
  wire::Query query;
  query.mutable_get_sum()->set_dir(dir);
  const auto answer = world_.query(world_.arc_of(dir), query);
  return {bytes_of(answer.sum()), files_of(answer.sum())};
}

wire::QueryAnswer NamedWorld::usage(std::uint32_t arc) const {
  wire::Query query;
  query.mutable_arc_usage();
  return world_.query(arc, query);
}

}  // namespace chordfs::tree_test

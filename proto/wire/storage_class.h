#pragma once
// A storage class names the tag of the disks on which its blocks lie, and their replicas or erasure code. The ring's
// settings define the classes, and the roster brings them to the nodes. Pure; any thread.

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

#include "proto/base/result.h"
#include "proto/wire/placement.pb.h"
#include "proto/wire/table_id.h"

namespace chordfs {

using StorageClasses = google::protobuf::RepeatedPtrField<wire::StorageClass>;
using TagSpaces = google::protobuf::RepeatedPtrField<wire::TagSpace>;

inline constexpr std::string_view kDefaultClassName = "default", kSsdTag = "ssd", kHddTag = "hdd";
/// People type and read this for the empty tag.
inline constexpr std::string_view kAllDisks = "all";
/// People type this to end an ageing.
inline constexpr std::string_view kNoClass = "none";

/// The errors of these three say what is wrong, to the person who has asked for it.
Result<void> check_class_name(std::string_view name);
Result<void> check_tag(std::string_view tag);
Result<void> check_classes(const StorageClasses& classes);

/// Counts the default class, also where the list is empty.
inline ClassNumber count_classes(const StorageClasses& classes) {
  return std::clamp<ClassNumber>(static_cast<ClassNumber>(classes.size()), 1, kClassesMax);
}
/// These four take a class that is not listed for one like the default.
const wire::StorageClass& listed_class(const StorageClasses& classes, ClassNumber number);
std::string class_name(const StorageClasses& classes, ClassNumber number);
std::string_view class_tag(const StorageClasses& classes, ClassNumber number);
/// Returns true if all disks of class `inner` are among those of class `outer`.
bool covers_disks(const StorageClasses& classes, ClassNumber outer, ClassNumber inner);
/// Errors: not_found, with the names that there are.
Result<ClassNumber> find_class(const StorageClasses& classes, std::string_view name);

/// Extends the list with classes like the default. Blocks may outlive their class, if `chordfs recover` has taken the
/// settings back.
void extend_classes(StorageClasses& classes, ClassNumber count);

/// Appends the classes whose numbers only `more` has.
void append_missing(StorageClasses& classes, const StorageClasses& more);

/// Returns the class that a file of class `first` has once it has not changed for so long.
ClassNumber aged_class(const StorageClasses& classes, ClassNumber first, std::uint64_t seconds);
/// Returns true if files of class `first` have the class `later` at some age.
bool ages_into(const StorageClasses& classes, ClassNumber first, ClassNumber later);

/// Returns null if the list lacks the tag.
const wire::TagSpace* find_tag(const TagSpaces& tags, std::string_view tag);

/// Returns the roster as one of its classes sees it: with that one's replicas, layout and weights.
wire::Roster roster_for(wire::Roster roster, ClassNumber number);

/// An inode's attributes come from a client, which may send any number.
template <class Attr>
ClassNumber class_of(const Attr& attr) {
  return attr.storage_class() < kClassesMax ? attr.storage_class() : kDefaultClass;
}

}  // namespace chordfs

#pragma once
// The exceptions that the manual makes to its promises. A lint checks that the manual has these words.

#include <string_view>

namespace chordfs::swarm {

struct Clause {
  std::string_view name, words;
};

namespace clause {
inline constexpr Clause kTimeout{"timeout", "A call fails with EIO after 60 s, or as the"};
inline constexpr Clause kRepeatedRead{"repeated read", "for 0.2 s a read of the same bytes fails at once"};
inline constexpr Clause kKilled{"killed program", "A signal that kills the program ends the wait."};
inline constexpr Clause kUnsent{"unsent change", "do not see what the mount has not sent"};
inline constexpr Clause kMachineDies{
    "dead machine",
    "The last 50 ms of changes are lost (500 ms if it was cut off before), and the dirty data of open files."};
inline constexpr Clause kConflict{"conflict", "stays, unless another host has changed the same name or file meanwhile"};
inline constexpr Clause kOldConflict{"conflict in an old ring",
                                     "Until `chordfs upgrade` to 0.5, sizes and times decide"};
inline constexpr Clause kDependent{"dependent change", "Cached changes that build on a lost one are lost with it."};
inline constexpr Clause kRecovered{"lost majority", "What only the lost nodes had is lost"};
inline constexpr Clause kSessionEnds{"end of a session", "After 24 h of silence the mount's session ends"};
inline constexpr Clause kLockRevoked{
    "revoked lock", "Once a mount has been silent for 12 s, another one that asks for a conflicting lock gets it"};
inline constexpr Clause kLockLingers{
    "lock of a silent mount", "While only one mount locks a file, any lock of another mount counts as conflicting."};
inline constexpr Clause kUnlinked{
    "unlinked file", "one that another host unlinks may go if it was opened in the last 3 s before the cut"};
inline constexpr Clause kSoftClose{"close on a soft mount", "further ones lose it, and with `soft` all do"};
inline constexpr Clause kUnmount{"unmount", "and then loses what it has not sent"};
inline constexpr Clause kLossReported{
    "reported loss", "The next `fsync` of the file, of its directory and of the mount point each fail once"};
inline constexpr Clause kPowerCut{"power cut",
                                  "A power cut of most nodes at once loses the last changes that nobody fsynced"};
inline constexpr Clause kNoSpace{"no space", "Writers get ENOSPC first for data, and later for new names."};
inline constexpr Clause kClosedWithoutSpace{
    "close without space", "Dirty data that finds no space stays in the mount while its file is open."};
inline constexpr Clause kPageRefused{"refused page",
                                     "A page is refused where a `write` would be, as by a quota or the timeout"};
inline constexpr Clause kDiskError{"disk error", "A disk's error reaches a program only if no other replica answers."};
inline constexpr Clause kIdleFile{"idle file",
                                  "descriptors that were open before show the old contents until the mount is back"};
inline constexpr Clause kStoppedMount{
    "stopped mount", "While a mount's process is stopped, its kernel serves the cached pages of all open files."};
}  // namespace clause

}  // namespace chordfs::swarm

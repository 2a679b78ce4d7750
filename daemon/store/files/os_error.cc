#include "daemon/store/files/os_error.h"

#include <cerrno>
#include <system_error>

namespace chordfs {

Error os_error(int number, std::string_view what) {
  auto code = number == ENOSPC || number == EDQUOT ? Errc::disk_full : Errc::io_error;
  if (number == EMFILE || number == ENFILE || number == ENOMEM || number == ENOBUFS) code = Errc::busy;
  return {code, std::string(what) + ": " + std::generic_category().message(number)};
}

}  // namespace chordfs

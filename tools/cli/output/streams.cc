#include "tools/cli/output/streams.h"

#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <string_view>

namespace chordfs::cli {

namespace {
struct OutputStream {
  int descriptor = 0;
  int error = 0;
};

OutputStream& standard_output() {
  static OutputStream stream{.descriptor = STDOUT_FILENO};
  return stream;
}

ssize_t write_or_drop(void* cookie, const char* data, std::size_t size) {
  auto& stream = *static_cast<OutputStream*>(cookie);
  for (std::string_view left(data, size); !left.empty() && stream.error == 0;) {
    const auto written = ::write(stream.descriptor, left.data(), left.size());
    if (written >= 0)
      left.remove_prefix(static_cast<std::size_t>(written));
    else if (errno != EINTR)
      stream.error = errno;
  }
  return static_cast<ssize_t>(size);
}

/// glibc allows assignments to the standard streams.
void redirect(std::FILE*& file, OutputStream& stream, int buffering) {
  auto* replacement = fopencookie(&stream, "w", {.write = write_or_drop});
  if (replacement != nullptr && std::setvbuf(replacement, nullptr, buffering, 0) == 0) file = replacement;
}
}  // namespace

void defer_output_errors() {
  static OutputStream standard_error{.descriptor = STDERR_FILENO};
  redirect(stdout, standard_output(), isatty(STDOUT_FILENO) == 1 ? _IOLBF : _IOFBF);
  redirect(stderr, standard_error, _IONBF);
}

int flush_output() {
  return std::fflush(stdout) == 0 ? standard_output().error : errno;
}

}  // namespace chordfs::cli

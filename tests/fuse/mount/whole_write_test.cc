#include "fuse/mount/kernel/whole_write.h"

#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/syscall.h>

namespace chordfs::mount {
namespace {

TEST(WholeWrite, TheThreadTellsHowMuchItWrites) {
  const auto in = [](long call) { return fmt::format("{} 0x5 0x7f5d9000 0x300000 0x0 0x0 0x0 0x7ffc 0x7f5e", call); };
  EXPECT_EQ(bytes_of_write(parse_system_call(in(SYS_write))), 3U << 20);
  EXPECT_EQ(bytes_of_write(parse_system_call(in(SYS_pwrite64))), 3U << 20);
  EXPECT_EQ(bytes_of_write(parse_system_call(in(SYS_writev))), 0U);
}

TEST(WholeWrite, OrItIsNotKnown) {
  for (auto text : {"", "running", "-1 0x7ffc 0x7f5e", "1 0x5"})
    EXPECT_EQ(bytes_of_write(parse_system_call(text)), 0U) << text;
  EXPECT_EQ(bytes_of_write(system_call_of(0)), 0U);
}

TEST(SystemCalls, BothFormsOfRenameatAreRenames) {
  for (const long call : {SYS_renameat, SYS_renameat2, SYS_linkat})
    EXPECT_EQ(parse_system_call(fmt::format("{} 0 0 0 0 0 0", call))->is_rename(), call != SYS_linkat);
}

TEST(SystemCalls, EveryFormOfWriteIsAWrite) {
  for (const long call : {SYS_write, SYS_pwrite64, SYS_writev, SYS_pwritev, SYS_pwritev2, SYS_io_submit, SYS_ftruncate})
    EXPECT_EQ(SystemCall{.number = call}.is_write(), call != SYS_ftruncate);
}

TEST(SystemCalls, A32BitProgramSeeksByAnotherNumber) {
  for (const long call : {long{SYS_lseek}, 140L, long{SYS_readv}})
    EXPECT_EQ(SystemCall{.number = call}.is_lseek(), call != SYS_readv);
}

}  // namespace
}  // namespace chordfs::mount

// A write that begins at the last byte of a page has the rest of the request's pages for its other bytes.
TEST(WholeWrite, FitsIntoOneRequestWithPagesOfEverySize) {
  for (const std::size_t page : {4096, 16384, 65536}) {
    const auto pages_of_request = (std::size_t{1} << 20U) / page;
    const auto pages_touched = ((page - 1) + chordfs::mount::whole_bytes_max(page) + (page - 1)) / page;
    EXPECT_EQ(pages_touched, pages_of_request) << page;
  }
}

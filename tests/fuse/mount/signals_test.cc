#include "fuse/mount/caller/signals.h"

#include <gtest/gtest.h>

namespace chordfs::mount {
namespace {

// The masks are those of SIGINT (2), SIGKILL (100), SIGALRM (2000), SIGTERM (4000) and SIGCHLD (10000).
TEST(PendingSignals, AreToldApartByWhatTheProgramDoesWithThem) {
  EXPECT_EQ(pending_signal_in("\nSigPnd:\t2000\n"), PendingSignal::fatal);
  EXPECT_EQ(pending_signal_in("\nTracerPid:\t7\nSigPnd:\t100\n"), PendingSignal::fatal);
  EXPECT_EQ(pending_signal_in("\nShdPnd:\t2\nSigCgt:\t2\n"), PendingSignal::termination);
  EXPECT_EQ(pending_signal_in("\nShdPnd:\t4000\nSigCgt:\t4000\n"), PendingSignal::termination);
  for (const auto* status :
       {"", "\nShdPnd:\t10000\n", "\nShdPnd:\t2000\nSigCgt:\t2002\n", "\nShdPnd:\t2\nSigBlk:\t2\n"})
    EXPECT_EQ(pending_signal_in(status), PendingSignal::other) << status;
}

}  // namespace
}  // namespace chordfs::mount

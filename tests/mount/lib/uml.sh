#!/usr/bin/env bash
# Runs user-mode-linux with this machine's files as its read-only root.
#
#   uml.sh FOLDER KERNEL-ARGUMENT...     FOLDER takes the kernel's own files
set -euo pipefail
folder=$1
shift

# Linux 6.1 saves the registers of its processes in a buffer of fixed size. The host restores them only from a buffer of the
# processor's full XSAVE size, which is larger with AMX. The guest never uses AMX, so zeros can fill the rest.
cc -O2 -shared -fPIC -x c -o "$folder/xsave.so" - <<'END'
#include <elf.h>
#include <linux/ptrace.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>
long ptrace(int request, int pid, long address, void* data) {
  static char registers[65536];
  static struct iovec whole;
  long word;
  if (request >= PTRACE_PEEKTEXT && request <= PTRACE_PEEKUSR)
    return syscall(SYS_ptrace, request, pid, address, &word) < 0 ? -1 : word;
  if (request == PTRACE_SETREGSET && address == NT_X86_XSTATE) {
    if (whole.iov_len == 0) {
      whole = (struct iovec){registers, sizeof registers};
      syscall(SYS_ptrace, PTRACE_GETREGSET, pid, address, &whole);
      memset(registers, 0, sizeof registers);
    }
    const struct iovec* given = data;
    memcpy(registers, given->iov_base, given->iov_len);
    data = &whole;
  }
  return syscall(SYS_ptrace, request, pid, address, data);
}
END
LD_PRELOAD=$folder/xsave.so exec linux.uml root=/dev/root rootfstype=hostfs rootflags=/ ro quiet con=null uml_dir="$folder/" "$@"
